import t from "tap";
import { startRenewalInfoLoop } from "../../../src/features/certificates/renewal-info-loop.ts";
import type { IssuingDeps, RenewalInfo } from "../../../src/features/certificates/types.ts";
import { Cell, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { desiredCertificates } from "../../../src/model/state/certificates/desired-certificates.ts";
import { CertificateError } from "../../../src/model/state/certificates/errors.ts";
import { dayMs, renewalAtMs } from "../../../src/model/state/certificates/schedule.ts";
import { putHosts } from "../../../src/model/state/fsm/apply-https.ts";
import { type ClusterState, getStoredHost } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { certificate, issuer, putHost, routing, rule } from "./states.ts";

const hourMs = dayMs / 24;
const host = "a.test";
const issued = certificate(issuer, 90 * dayMs);
const window = { startMs: 50 * dayMs, endMs: 52 * dayMs };

async function pollFor(hours: number, respond: () => RenewalInfo | undefined) {
  const clock = new VirtualClock();
  const state = new Cell<ClusterState>(
    routing([rule(host)], putHost(host, { certificate: issued })),
  );
  const counts = { polls: 0, writes: 0 };
  const deps: Partial<IssuingDeps> = {
    state,
    clock,
    isLeader: new Cell(true),
    random: seededRandom(1),
    logger: silentLogger,
    fetchRenewalInfo: async () => {
      counts.polls += 1;
      return respond();
    },
    submit: async (command) => {
      if (command.kind !== "put_hosts") throw new Error(command.kind);
      counts.writes += 1;
      const applied = putHosts(state.get(), command);
      state.set(applied.state);
      return applied.outcome;
    },
  };
  await using _loop = startRenewalInfoLoop(deps as IssuingDeps);
  await clock.advance(hours * hourMs - 1);
  return { ...counts, renewAtMs: getStoredHost(state.get(), host).record.certificate?.renewAtMs };
}

t.test(
  "polls follow Retry-After within bounds, and an unchanged window is written once",
  async (t) => {
    const { renewAtMs = 0, ...counts } = await pollFor(24, () => window);
    t.strictSame(counts, { polls: 4, writes: 1 });
    t.ok(window.startMs <= renewAtMs && renewAtMs <= window.endMs);
    const polls = async (hours: number, retryAfterMs: number) =>
      (await pollFor(hours, () => ({ ...window, retryAfterMs }))).polls;
    t.equal(await polls(24, 2 * hourMs), 12);
    t.equal(await polls(0.1, 0), 6);
    t.equal(await polls(48, 30 * dayMs), 2);
  },
);

t.test("failed polls back off, and leave the renewal time alone", async (t) => {
  const fail = (waitMs?: number) => () => {
    throw new CertificateError("away", { cause: "down", remedy: "", waitMs });
  };
  t.match(await pollFor(1, fail()), { polls: 4, writes: 0 });
  t.match(await pollFor(1, fail(hourMs)), { polls: 1, writes: 0 });
});

t.test("nothing is written without issuer support", async (t) => {
  t.match(await pollFor(1, () => undefined), { polls: 1, writes: 0 });
});

t.test("a suggested time causes neither an expiry nor a loop of orders", async (t) => {
  t.equal(renewalAtMs({ ...issued, renewAtMs: 100 * dayMs }, {}), 81 * dayMs);
  const revoked = { ...issued, renewAtMs: -1 };
  t.equal(renewalAtMs(revoked, { orderedAtMs: [0] }), 3_000);
  t.ok(renewalAtMs(revoked, { orderedAtMs: [0, 0, 0, 0] }) > 12 * hourMs);
});

t.test("an IP address is ordered only under a profile that can certify it", async (t) => {
  const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory";
  const isOrdered = (address: string, issuer: string, profile: string) => {
    const state = routing([rule(address)], { kind: "put_https", shared: { issuer, profile } });
    return desiredCertificates(state).get(address)?.source === issuer;
  };
  t.ok(isOrdered("203.0.113.1", letsEncrypt, "shortlived"));
  t.notOk(isOrdered("203.0.113.1", letsEncrypt, "tlsserver"));
  t.notOk(isOrdered("10.0.0.1", letsEncrypt, "shortlived"));
  t.ok(isOrdered("10.0.0.1", issuer, "any"));
  t.notOk(isOrdered("10.0.0.1", issuer, ""));
  t.notOk(isOrdered("127.0.0.1", issuer, "any"));
});
