// The leader's control loop that obtains and renews TLS certificates.

import { type Abortable, startController } from "../../lib/index.ts";
import { dayMs, dueAtMs, keptUntilMs } from "../../model/state/certificates/schedule.ts";
import {
  httpsChanges,
  ingressRules,
  isAcme,
  type Wish,
  wantedHosts,
} from "../../model/state/certificates/wanted.ts";
import { storedHost } from "../../model/state/index.ts";
import { accountKey, ticketKey } from "../secrets/index.ts";
import { agree } from "./host-file.ts";
import { Jobs } from "./jobs.ts";
import { signLocally } from "./obtain.ts";
import type { IssuingParts } from "./parts.ts";

/** Maximum number of host names in one Raft log entry. */
const maxChanges = 100;
/** Bounds the time until a jump of the wall clock is noticed. */
const resyncMs = 60_000;
const ticketLifeMs = dayMs / 2;

/** Obtains and renews the certificates for ingress routes while this node is the leader. */
export function startIssuing(parts: IssuingParts): AsyncDisposable {
  const { state, isLeader, issuer, clock, logger } = parts;
  const running = new AsyncDisposableStack();
  const jobs = new Jobs(parts, () => controller.wake());
  running.defer(() => jobs.end());
  running.defer(isLeader.subscribe(() => jobs.keep(new Map())));

  async function reconcile(wanted: Abortable): Promise<void> {
    if (!isLeader.get()) return;
    await settleIssuer(parts, wanted);
    await forgetHosts(parts, wanted);
    const wishes = wantedHosts(state.get());
    jobs.keep(wishes);
    await provideKeys(parts, [...wishes.values()], wanted);
    if (!isLeader.get()) return;
    const nowMs = clock.now();
    const local: Wish[] = [];
    let nextMs = resyncMs;
    for (const wish of wishes.values()) {
      const { record } = storedHost(state.get(), wish.host);
      const waitMs = Math.max(dueAtMs(wish, record, nowMs) - nowMs, jobs.pauseMs(wish));
      if (waitMs > 0) nextMs = Math.min(nextMs, waitMs);
      else if (wish.source === "local") local.push(wish);
      else jobs.start(wish);
    }
    if (local.length > 0) await signLocally(parts, local.slice(0, maxChanges), wanted);
    if (nextMs < resyncMs) controller.wakeAfter(nextMs);
  }

  const controller = startController({
    watch: [httpsChanges(state), issuer, isLeader],
    reconcile,
    resyncMs,
    retryMaxMs: 30_000,
    failureMessage: "certificate reconciliation failed",
    clock,
    logger,
  });
  running.use(controller);
  return running;
}

/** Commits a changed issuer. A cluster without ingress hosts writes nothing. */
async function settleIssuer(parts: IssuingParts, wanted: Abortable): Promise<void> {
  const [state, issuer] = [parts.state.get(), parts.issuer.get()];
  if (issuer === (state.https?.issuer ?? "off") || ingressRules(state).length === 0) return;
  await agree(parts, { kind: "put_https", shared: { issuer } }, wanted);
}

async function provideKeys(parts: IssuingParts, wishes: readonly Wish[], wanted: Abortable) {
  const { seal, mint } = parts;
  const { account, tickets } = parts.state.get().https ?? {};
  const sinceMs = parts.clock.now();
  const isFresh = tickets !== undefined && Math.abs(sinceMs - tickets.sinceMs) < ticketLifeMs;
  const needsTickets = wishes.length > 0 && !isFresh;
  const needsAccount = account === undefined && wishes.some(({ source }) => isAcme(source));
  if (!needsTickets && !needsAccount) return;
  const shared = {
    ...(needsTickets && { tickets: { sinceMs, key: seal(ticketKey, mint.newTicketKey()) } }),
    ...(needsAccount && { account: seal(accountKey, mint.newKey()) }),
  };
  await agree(parts, { kind: "put_https", shared }, wanted);
}

async function forgetHosts(parts: IssuingParts, wanted: Abortable): Promise<void> {
  const [state, nowMs] = [parts.state.get(), parts.clock.now()];
  const routed = new Set(ingressRules(state).map(({ host }) => host));
  const changes = [...(state.https?.hosts ?? [])]
    .filter(([host, { record }]) => !routed.has(host) && keptUntilMs(record) <= nowMs)
    .slice(0, maxChanges)
    .map(([host, { version }]) => ({ host, seen: version }));
  if (changes.length > 0) await agree(parts, { kind: "put_hosts", changes }, wanted);
}
