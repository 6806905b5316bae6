import { rejectionError } from "../api/contract/problem.ts";
import { tokenView } from "../api/views/token-view.ts";
import type { Facts } from "../api/views/views-of-state.ts";
import type { ExplainScaling } from "../features/autoscale/io/start-scaling.ts";
import { whatIfView, whyView } from "../features/diagnostics/planning.ts";
import type { ClusterEvents } from "../features/events/io/cluster-events.ts";
import { eventsBackend, lately } from "../features/events/io/events-backend.ts";
import type { TaskLogs } from "../features/logs/task-logs.ts";
import type { ApiBackend } from "../features/services/handlers.ts";
import { onChange } from "../lib/coalesce.ts";
import type { Clock, NodeId, ReadableCell, ServiceKey } from "../lib/index.ts";
import type { PendingReason } from "../model/reasons/schemas.ts";
import { type ClusterState, type Observations, rulesOf, type Token } from "../model/state/index.ts";
import type { Submit } from "../node/context.ts";
import { newSecret } from "../node/pki/tokens.ts";
import { isPortTaken } from "../proxy/controller/io/machine-ports.ts";
import type { RaftStatus } from "../raft/index.ts";
import { encodeToken } from "../transport/index.ts";

/** Watchers see a burst of changes as one. */
const coalesceMs = 50;

type BackendOptions = {
  readonly self: NodeId;
  readonly version: string;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly log: ReadableCell<RaftStatus>;
  /** Why services are not as they should be; empty on others than the leader. */
  readonly pending: ReadableCell<ReadonlyMap<ServiceKey, readonly PendingReason[]>>;
  /** What a person has to look at. */
  readonly warnings: () => readonly string[];
  readonly taskLogs: TaskLogs;
  readonly events: ClusterEvents;
  /** What a token must name so that its holder knows the cluster again. */
  readonly pins: {
    readonly clusterId: string;
    readonly clusterPublicKey: string;
    readonly caFingerprint: string;
  };
  readonly submit: Submit;
  readonly explainScaling: ExplainScaling;
  readonly attention: ApiBackend["attention"];
  readonly change: ApiBackend["change"];
  readonly intents: ApiBackend["intents"];
  readonly catchUp: ApiBackend["catchUp"];
  readonly recovery: ApiBackend["recovery"];
  readonly doctor: ApiBackend["doctor"];
  readonly names: ApiBackend["names"];
  readonly pinImage: ApiBackend["pinImage"];
  readonly isMadeOf: ApiBackend["isMadeOf"];
  readonly certificateExpiresAtMs: () => number;
  /** By which tokens end, wall clock, ms. */
  readonly tokenNow: (tokenId?: string) => number;
  readonly clock: Clock;
};

/** What the API's handlers need, from the running daemon. */
export function makeBackend(options: BackendOptions): ApiBackend {
  const { state, observations, log, pending, taskLogs, submit, clock } = options;
  const facts = (): Facts => ({
    self: options.self,
    version: options.version,
    state: state.get(),
    observations: observations.get(),
    log: log.get(),
    pending: pendingOf(options),
    // Few ask for them, and they take a look at every task.
    get warnings() {
      return options.warnings();
    },
    nowMs: clock.now(),
    certificateExpiresAtMs: options.certificateExpiresAtMs(),
  });
  return {
    facts,
    subscribe: (listener) =>
      onChange([state, observations, pending], listener, { delayMs: coalesceMs, clock }),
    submit,
    attention: options.attention,
    change: options.change,
    intents: options.intents,
    catchUp: options.catchUp,
    recovery: options.recovery,
    doctor: options.doctor,
    names: options.names,
    pinImage: options.pinImage,
    isMadeOf: options.isMadeOf,
    isPortTaken,
    now: () => clock.now(),
    tokenNow: options.tokenNow,
    ...eventsBackend({ events: options.events, facts }),
    why: async (service, wanted) => {
      const now = clock.now();
      const view = whyView(facts(), service, now);
      const [events, scaling] = await Promise.all([
        lately(options.events, service, { ...wanted, now }),
        options.explainScaling(service, wanted),
      ]);
      return { ...view, ...events, ...scaling };
    },
    whatIf: (supposition) => whatIfView(facts(), supposition, clock.now()),
    logs: (isWanted, wanted) => taskLogs.of(isWanted, wanted),
    createToken: async ({ ttlMs, uses, ...wanted }, asking) => {
      const role = wanted.role === "node" ? "node" : "admin";
      // Machines tell theirs to voters only, who need it whole.
      const isKey = role === "admin" && rulesOf(state.get()) >= 2;
      const { secret, known } = newSecret({ isKey });
      const nowMs = options.tokenNow();
      const expiresAtMs = nowMs + ttlMs;
      const token: Token = {
        ...known,
        ...wanted,
        expiresAtMs,
        ...(uses === undefined ? {} : { usesLeft: uses }),
        createdAtMs: nowMs,
      };
      const outcome = await submit({ kind: "put_token", token }, asking);
      if (outcome.kind === "rejected") throw rejectionError(outcome);
      const text = encodeToken({ ...options.pins, role, tokenId: known.id, secret, expiresAtMs });
      const address = state.get().nodes.get(options.self)?.address ?? "ADDRESS:7946";
      return {
        ...tokenView(token, nowMs),
        token: text,
        // By the environment: what stands in an argument list can be read by everybody in `ps`.
        joinCommand: role === "node" ? `SKEIN_TOKEN=${text} skein daemon --join ${address}` : "",
      };
    },
  };
}

/** What is waiting for something other than its turn. */
/** The leader knows it by itself, the others from its report. */
function pendingOf({
  self,
  log,
  observations,
  pending,
}: BackendOptions): ReadonlyMap<ServiceKey, readonly PendingReason[]> {
  const { leader, hasQuorum } = log.get();
  // What held a service back when somebody could decide says nothing of what holds it now.
  if (!hasQuorum) return new Map();
  if (leader === self || leader === undefined) return pending.get();
  const report = observations.get().reports.get(leader);
  return new Map((report?.pending ?? []).map(({ service, reasons }) => [service, reasons]));
}
