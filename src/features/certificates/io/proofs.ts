import { randomUUID } from "node:crypto";
import { isLoopback } from "../../../model/spec/index.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { NodeContext } from "../../../node/context.ts";
import { type IssuingParts, openWays } from "../index.ts";
import type { ChallengeBoard } from "./challenge-board.ts";
import { presentByHook } from "./dns-hook.ts";
import { addressesOf, knock } from "./knock.ts";

/** Proves control of a host name: first in a self-check, then to the ACME issuer. */
export function proofsOf(
  { settings, logger }: Pick<NodeContext, "settings" | "logger">,
  board: ChallengeBoard,
): Pick<IssuingParts, "waysTo" | "present"> {
  const { dnsHook, issuerResolver, httpPort, httpsPort = 443 } = settings;
  /**
   * Issuers connect to ports 80 and 443, however these are forwarded, unless they run on this host.
   */
  const doorsAt = (address: string) =>
    isLoopback(address)
      ? { address, httpPort, httpsPort }
      : { address, httpPort: 80, httpsPort: 443 };
  return {
    waysTo: async (host, wanted) => {
      const name = host.replace("*", "skein-check");
      const addresses = await addressesOf(name, issuerResolver, wanted);
      const question = { host: name, token: randomUUID(), answer: randomUUID() };
      await using _shown = addresses.length > 0 ? await board.present(question, wanted) : undefined;
      const knocks = addresses.map((address) => knock(doorsAt(address), question, wanted));
      return openWays(host, await Promise.all(knocks), dnsHook !== undefined);
    },
    present: async (challenge, { signal }) => {
      if (challenge.way !== "dns-01") return await board.present(challenge, { signal });
      if (dnsHook !== undefined) return await presentByHook(dnsHook, challenge, { signal, logger });
      throw new CertificateError("setup", {
        cause: "The order was started with a DNS hook, but the current leader has none",
        remedy: "Start all daemons with --dns-hook PROGRAM.",
      });
    },
  };
}
