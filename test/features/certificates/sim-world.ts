import { VirtualTime } from "../../../sim/virtual-time.ts";
import { startIssuing } from "../../../src/features/certificates/issuing-loop.ts";
import type { CertificateCrypto, IssuingDeps } from "../../../src/features/certificates/types.ts";
import {
  Cell,
  type Clock,
  randomBelow,
  seededRandom,
  silentLogger,
} from "../../../src/lib/index.ts";
import { dayMs } from "../../../src/model/state/certificates/schedule.ts";
import { putHosts, putHttps } from "../../../src/model/state/fsm/apply-https.ts";
import {
  type ClusterState,
  getStoredHost,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { SimIssuer } from "./sim-issuer.ts";
import { issuer, routing, rule } from "./states.ts";

const hosts = ["a.test", "b.test", "c.test", "d.test"];

/**
 * Simulates three nodes with the real issuing loop. Leaders change, stale leaders keep acting, and
 * state arrives late; proposals and ACME calls are slow or lose their responses. Then all
 * certificates are revoked, and the faults repeat. All along, an admin replaces the account key.
 * @throws if a host name is ordered twice, or has no valid certificate once the faults end, or if
 * the cluster lacks the key by which the issuer knows its account.
 */
export async function runOrders(seed: number): Promise<void> {
  const time = new VirtualTime();
  const clock = clockOf(time);
  const random = seededRandom(seed);
  const never = new AbortController();
  let hasFaults = true;
  const faultOccurs = (chance: number) => hasFaults && randomBelow(random, 1_000) < chance * 1_000;
  const delay = (ms: number) => clock.sleep(randomBelow(random, faultOccurs(0.3) ? ms : 50), never);
  const acme = new SimIssuer({
    clock,
    faultOccurs,
    delay,
    violated: (text) => time.reportViolation(text),
  });
  let committed: ClusterState = {
    ...routing(hosts.map((host) => rule(host))),
    rules: maxClusterVersion,
  };
  const nodes = [0, 1, 2].map(() => ({ state: new Cell(committed), isLeader: new Cell(false) }));
  function checkAccountKey(): void {
    const { account, nextAccount } = committed.https ?? {};
    if (acme.accountKeyPem === undefined) return;
    if (![account?.box, nextAccount?.box].includes(acme.accountKeyPem))
      time.reportViolation("the account key is lost");
  }
  function requestNewAccountKey(): void {
    if (committed.https?.account === undefined) return;
    const shared = { nextAccount: { key: "", box: `account ${committed.index}` } };
    const next = { ...committed, index: committed.index + 1 };
    committed = putHttps(next, { kind: "put_https", shared }).state;
    checkAccountKey();
  }
  const submitter =
    (state: Cell<ClusterState>): IssuingDeps["submit"] =>
    async (command) => {
      await delay(5_000);
      const next = { ...committed, index: committed.index + 1 };
      const applied =
        command.kind === "put_hosts" ? putHosts(next, command) : putHttps(next, command);
      committed = applied.state;
      checkAccountKey();
      for (const node of nodes) void delay(10_000).then(() => node.state.set(committed));
      await delay(120_000);
      if (faultOccurs(0.05)) throw new Error("the commit response was lost");
      state.set(committed);
      return applied.outcome;
    };
  const crypto = fakeCrypto();
  for (const node of nodes) {
    startIssuing({
      ...node,
      issuer: new Cell(issuer),
      submit: submitter(node.state),
      seal: (_name, box) => ({ key: "", box }),
      open: (_name, { box }) => box,
      valueSets: { open: async () => new Map() },
      crypto,
      connect: async ({ host }, { signal }) => acme.accountFor(host, signal),
      changeAccountKey: (keys) => acme.changeAccountKey(keys.accountKeyPem, keys.nextKeyPem),
      fetchRenewalInfo: ({ chainPem }) => acme.renewalInfo(chainPem),
      random,
      planValidation: () => delay(3_000).then(() => ({ types: ["http-01"], deadAddresses: [] })),
      present: async () => new AsyncDisposableStack(),
      clock,
      logger: silentLogger,
    });
  }
  const isDone = () =>
    committed.https?.nextAccount === undefined &&
    hosts.every((host) => {
      const { certificate } = getStoredHost(committed, host).record;
      return certificate?.renewAtMs !== undefined && !acme.isRevoked(certificate.chainPem);
    });
  async function obtainUnderFaults(): Promise<void> {
    hasFaults = true;
    for (let term = 0; term < 12; term++) {
      const leader = nodes[randomBelow(random, nodes.length)];
      if (term % 4 === 1) requestNewAccountKey();
      leader?.state.set(committed);
      leader?.isLeader.set(true);
      await time.advanceTo(
        clock.monotonic() + randomBelow(random, faultOccurs(0.3) ? 100_000 : 500),
      );
      for (const node of nodes) node.isLeader.set(node === leader);
      await time.advanceTo(
        clock.monotonic() + randomBelow(random, faultOccurs(0.5) ? 10_000 : 500),
      );
    }
    hasFaults = false;
    if ((await time.until(dayMs, isDone, 120_000)) === undefined) throw new Error("no certificate");
  }
  await obtainUnderFaults();
  acme.revokeAll();
  await obtainUnderFaults();
}

export function fakeCrypto(): CertificateCrypto {
  let keys = 0;
  const unused = () => Promise.reject(new Error("no name is local"));
  return {
    newKey: () => `key ${keys++}`,
    newTicketKey: () => "tickets",
    newAuthority: unused,
    sign: unused,
    read: (pem, _host, nowMs) => {
      const [chainPem = "", keyPem] = pem.split("\n");
      return chainPem === keyPem ? { chainPem, keyPem, untilMs: nowMs + 90 * dayMs } : "other key";
    },
  };
}

export function clockOf(time: VirtualTime): Clock {
  const { queue } = time;
  return {
    now: () => dayMs + queue.now,
    monotonic: () => queue.now,
    sleep: (ms, { signal }) =>
      new Promise((resolve, reject) => {
        signal.throwIfAborted();
        const abort = () => reject(signal.reason);
        signal.addEventListener("abort", abort);
        queue.after(ms, () => {
          signal.removeEventListener("abort", abort);
          time.markPendingWork();
          resolve();
        });
      }),
  };
}
