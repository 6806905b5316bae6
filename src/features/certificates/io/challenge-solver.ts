import { randomUUID } from "node:crypto";
import { isLoopback } from "../../../model/spec/index.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { NodeContext } from "../../../node/context.ts";
import { type IssuingDeps, selectChallengeTypes } from "../index.ts";
import { probeChallenge, resolveHostAddresses } from "./challenge-probe.ts";
import type { ChallengePublisher } from "./challenge-publisher.ts";
import { presentDnsChallenge } from "./dns-hook.ts";

/** Proves control of a host name: first in a self-check, then to the ACME issuer. */
export function createChallengeSolver(
  { settings, logger }: Pick<NodeContext, "settings" | "logger">,
  publisher: ChallengePublisher,
): Pick<IssuingDeps, "findChallengeTypes" | "present"> {
  const { dnsHook, issuerResolver, httpPort, httpsPort = 443 } = settings;
  /**
   * Issuers connect to ports 80 and 443, however these are forwarded, unless they run on this host.
   */
  const probeTarget = (address: string) =>
    isLoopback(address)
      ? { address, httpPort, httpsPort }
      : { address, httpPort: 80, httpsPort: 443 };
  return {
    findChallengeTypes: async (host, options) => {
      const name = host.replace("*", "skein-check");
      const addresses = await resolveHostAddresses(name, issuerResolver, options);
      const testChallenge = { host: name, token: randomUUID(), answer: randomUUID() };
      await using _presented =
        addresses.length > 0 ? await publisher.present(testChallenge, options) : undefined;
      const probes = addresses.map((address) =>
        probeChallenge(probeTarget(address), testChallenge, options),
      );
      return selectChallengeTypes(host, await Promise.all(probes), dnsHook !== undefined);
    },
    present: async (challenge, { signal }) => {
      if (challenge.type !== "dns-01") return await publisher.present(challenge, { signal });
      if (dnsHook !== undefined)
        return await presentDnsChallenge(dnsHook, challenge, { signal, logger });
      throw new CertificateError("setup", {
        cause: "The order was started with a DNS hook, but the current leader has none",
        remedy: "Start all daemons with --dns-hook PROGRAM.",
      });
    },
  };
}
