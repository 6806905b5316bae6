import type { IntentView } from "../../api/contract/cluster/offline-queue.ts";
import type { RecoveryView } from "../../api/contract/cluster/recovery.ts";
import type { Change } from "../../api/contract/common/changes.ts";
import { expecting } from "../../api/contract/common/expecting.ts";
import type {
  AuditHandlers,
  DebugHandlers,
  FigureHandlers,
  FirewallHandlers,
  Handlers,
  MetricsHandlers,
  RouteRequest,
  SupplyHandlers,
  UpgradeHandlers,
  WatchHandlers,
} from "../../api/contract/contract.ts";
import { type Asking } from "../../api/contract/contract.ts";
import type { Attention } from "../../api/contract/observability/alerts.ts";
import type { DoctorView } from "../../api/contract/observability/doctor.ts";
import { ApiError, rejectionError } from "../../api/contract/problem.ts";
import type { WhyView } from "../../api/contract/workloads/placement.ts";
import type { WhatIfView } from "../../api/contract/workloads/plan.ts";
import { openApiHandlers } from "../../api/server/openapi/handlers.ts";
import {
  changeBack,
  changeOf,
  changeOfReplicas,
  othersThan,
  withRevision,
} from "../../api/views/changes.ts";
import { withSecretsRestored } from "../../api/views/hidden-values.ts";
import { historyView } from "../../api/views/history-view.ts";
import { promotedSpec } from "../../api/views/promotion.ts";
import { statusView } from "../../api/views/status-view.ts";
import { serviceView, serviceViews, taskViews } from "../../api/views/views-of-state.ts";
import { codeOf, type ServiceKey, serviceKey } from "../../lib/index.ts";
import { timeText } from "../../lib/time-text.ts";
import { isPinned, type ServiceSpec } from "../../model/spec/index.ts";
import {
  apply,
  type ClusterState,
  type Command,
  keyOf,
  neededVolumesOn,
  type Outcome,
  type Service,
  sameValue,
  supposedValues,
  withValueVersions,
} from "../../model/state/index.ts";
import { type NamesBackend, networkHandlers } from "../diagnostics/network/network-handlers.ts";
import { type EventsBackend, eventHandlers } from "../events/event-handlers.ts";
import { type IsMadeOf, noticeMovedImages } from "../images/moved-images.ts";
import { type PinImage, type Pinning, withPinnedImages } from "../images/pin-images.ts";
import { type LogsBackend, logHandlers } from "../logs/log-handlers.ts";
import { nodeHandlers, supposedEligibility } from "../nodes/node-handlers.ts";
import { removableNode } from "../nodes/removable-node.ts";
import { type TokensBackend, tokenHandlers } from "../nodes/token-handlers.ts";
import { acceptanceOfRollbacks } from "./accept-rollbacks.ts";
import { fittedToRules } from "./half-upgraded.ts";
import { ingressHandlers } from "./ingress-handlers.ts";
import { noticeLoneNetworks } from "./lone-networks.ts";
import { type Asked, namespaceHandlers } from "./namespace-handlers.ts";
import { type IsPortTaken, withSettledPorts } from "./own-ports.ts";
import { goingOf, stepsToReplace, takeSteps } from "./replacing.ts";

/** What the handlers need of the daemon around them. */
export interface ApiBackend extends EventsBackend, LogsBackend, TokensBackend {
  /** Calls `listener` after every change of {@link facts}, coalesced. Returns the undo. */
  subscribe(listener: () => void): () => void;
  /** @throws CodedError `no_quorum` */
  submit(command: Command, options: Asking): Promise<Outcome>;
  /**
   * The same for a change that may wait for a quorum.
   * @throws CodedError `queued` when it does, `no_quorum` when it may not.
   */
  change(command: Command, options: Asking & { readonly mayQueue: boolean }): Promise<Outcome>;
  /** What needs a person. */
  attention(asking: Pick<RouteRequest<"status">, "within" | "signal">): Promise<Attention[]>;
  /** The changes that wait on this node. */
  readonly intents: {
    /** Whether one of them is about a service of this namespace. */
    concerns(namespace: string): boolean;
    views(): readonly IntentView[];
    /** @throws CodedError `not_found`, `conflict` */
    cancel(number: number): Promise<IntentView>;
    /** Resolves with what is left of it. @throws CodedError `not_found`, `conflict` */
    apply(number: number, options: Asking): Promise<IntentView | undefined>;
  };
  /** Resolves once this node knows everything agreed so far. @throws CodedError `no_quorum` */
  catchUp(options: { readonly signal: AbortSignal }): Promise<void>;
  readonly recovery: {
    view(options: { readonly signal: AbortSignal }): Promise<RecoveryView>;
    /** @throws CodedError `conflict` */
    recover(
      lost: readonly string[],
      options: { readonly signal: AbortSignal },
    ): Promise<{ readonly index: number }>;
  };
  /** Has every node test its links to the others, and itself. */
  doctor(options: { readonly signal: AbortSignal }): Promise<DoctorView>;
  readonly names: NamesBackend;
  readonly pinImage: PinImage;
  readonly isMadeOf: IsMadeOf;
  readonly isPortTaken: IsPortTaken;
  /** The proposer's wall clock, ms. */
  now(): number;
  /** @throws ApiError `not_found` */
  why(service: ServiceKey, options: { readonly signal: AbortSignal }): Promise<WhyView>;
  /** Plays through what would happen. @throws ApiError `not_found`, `conflict` */
  whatIf(supposition: {
    readonly commands: readonly Command[];
    readonly load?: readonly {
      readonly service: ServiceKey;
      readonly concurrency?: number | undefined;
      readonly cpuMillis?: number | undefined;
    }[];
    readonly kill: readonly string[];
    readonly addNodes: readonly { readonly cpuMillis: number; readonly memoryBytes: number }[];
  }): Omit<WhatIfView, "changes" | "others">;
}

/** The API's behaviour, without HTTP. */
export function makeHandlers(
  backend: ApiBackend,
): Omit<
  Handlers,
  | keyof AuditHandlers
  | keyof SupplyHandlers
  | keyof DebugHandlers
  | keyof FigureHandlers
  | keyof MetricsHandlers
  | keyof FirewallHandlers
  | keyof UpgradeHandlers
  | keyof WatchHandlers
> {
  async function submit(command: Command, { author, from, signal }: Asking): Promise<number> {
    return indexOf(await backend.submit(command, { author, from, signal }));
  }

  async function change(command: Command, { author, from, query, signal }: Asked): Promise<number> {
    const mayQueue = query.queue === "true";
    return indexOf(await backend.change(command, { author, from, mayQueue, signal }));
  }

  /** The deploy stands without it: where this fails, the warning stays until the next one. */
  async function acceptRollbacks(specs: readonly ServiceSpec[], { author, from, signal }: Asking) {
    const { state, log } = backend.facts();
    const command = log.hasQuorum ? acceptanceOfRollbacks(state, specs) : undefined;
    if (command) await backend.submit(command, { author, from, signal }).catch(() => undefined);
  }

  /** What is agreed now, and the values that only a dry run has not stored for this command. */
  function supposing(command: Command): ClusterState {
    let { state } = backend.facts();
    const values = command.kind === "put_services" ? supposedValues(state, command.specs) : [];
    for (const value of values) ({ state } = apply(state, state.index + 1, value));
    return state;
  }

  /** What would come of a command by what is agreed now; nobody hears of it. */
  function tried(command: Command): Outcome {
    const state = supposing(command);
    return apply(state, state.index + 1, command).outcome;
  }

  /** With what was left open: hidden values, free ports, the digests of images. */
  async function pinned(
    wanted: readonly ServiceSpec[],
    how: Pinning,
    going: readonly ServiceSpec[] = [],
  ) {
    const whole = withSecretsRestored(wanted, backend.facts().state);
    const specs = await withSettledPorts(whole, backend.facts(), backend.isPortTaken, going);
    const { pinImage: pin } = backend;
    const withImages = await withPinnedImages(specs, backend.facts().state, { pin, ...how });
    return withImages.map((spec) => withValueVersions(backend.facts().state, spec));
  }

  /** What a client follows is the revision that it made, not one that has come after it since. */
  function madeAt(index: number, ...changes: readonly Change[]): Change[] {
    const { services } = backend.facts().state;
    return changes.map((each) => withRevision(each, { services, index }));
  }

  function find(key: ServiceKey): Service {
    const service = backend.facts().state.services.get(key);
    if (service === undefined) {
      throw new ApiError("not_found", `There is no service ${key}. See: skein ls`);
    }
    return service;
  }

  return {
    status: async (request) => ({
      attention: await backend.attention(request),
      ...statusView(backend.facts()),
    }),
    removeNode: async (request) => {
      const { params, query } = request;
      const isForced = query.force === "true";
      const node = removableNode(backend.facts(), params.node, {
        isForced,
        mayBeSelf: query.self === "true",
      });
      const { id, name } = node;
      const volumes = neededVolumesOn(backend.facts().state, [id]);
      const index = await submit(
        { kind: "remove_node", nodeId: id, onlyIfUnused: !isForced },
        request,
      );
      return { index, name, volumes };
    },
    ...openApiHandlers(backend),
    ...nodeHandlers(backend, submit),
    ...namespaceHandlers(backend, { submit, change }),
    ...ingressHandlers(backend),
    ...networkHandlers(backend),
    ...eventHandlers(backend),
    ...logHandlers(backend),
    ...tokenHandlers(backend, submit),
    listServices: async ({ query }) => serviceViews(backend.facts(), query.namespace),
    getService: async ({ params }) => {
      const key = serviceKey(params.namespace, params.name);
      return serviceView(backend.facts(), key, find(key));
    },
    watchServices: ({ query, signal }) =>
      watch(backend, () => serviceViews(backend.facts(), query.namespace), signal),
    applyServices: async (request) => {
      const { body, signal } = request;
      if (body.remove !== undefined && !body.dryRun) await backend.catchUp({ signal });
      const fitted = fittedToRules(body.services, backend.facts());
      const going = goingOf(body, backend.facts().state);
      const unrefreshed = new Set<string>();
      const specs = await pinned(
        fitted.specs,
        {
          policy: body.pull,
          isDryRun: body.dryRun,
          signal,
          warn: (notice) => unrefreshed.add(notice),
        },
        going,
      );
      const moved = await noticeMovedImages(fitted.specs, specs, {
        ...{ facts: backend.facts(), pin: backend.pinImage },
        ...{ isMadeOf: backend.isMadeOf, signal },
      });
      const notices = [
        ...fitted.notices,
        ...unrefreshed,
        ...moved,
        ...noticeLoneNetworks(specs, backend.facts().state),
      ];
      const before = backend.facts().state.services;
      const changes = specs.map((spec) => changeOf(before.get(keyOf(spec)), spec));
      const isDone =
        changes.every(({ action }) => action === "none") &&
        // What is so now may be about to change by what was asked for before.
        !body.services.some(({ namespace }) => backend.intents.concerns(namespace));
      const { onlyNew = false } = body;
      const isNew = onlyNew ? { onlyNew } : {};
      const seen = expecting(body.versions);
      const command: Command = {
        kind: "put_services",
        specs,
        ...isNew,
        ...seen,
        nowMs: backend.now(),
      };
      if (going.length > 0) {
        const { state } = backend.facts();
        const steps = stepsToReplace(body.dryRun ? supposing(command) : state, command, going);
        const others = othersThan([...specs, ...going], state.services);
        if (body.dryRun) return { index: state.index, changes, others, notices };
        const index = await takeSteps(steps, backend, request);
        await acceptRollbacks(specs, request);
        return { index, changes: madeAt(index, ...changes), others, notices };
      }
      if (body.dryRun) indexOf(tried(command));
      if (body.dryRun || (isDone && !onlyNew)) {
        if (!body.dryRun) await acceptRollbacks(specs, request);
        const { state } = backend.facts();
        const others = othersThan(specs, state.services);
        return { index: state.index, changes, others, notices };
      }
      const index = await change(command, request);
      await acceptRollbacks(specs, request);
      const { services } = backend.facts().state;
      const others = othersThan(specs, services);
      return { index, changes: madeAt(index, ...changes), others, notices };
    },
    scaleService: async (request) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = find(service);
      const { replicas } = body;
      const seen = expecting({ [service]: body.version });
      const index = await change(
        { kind: "scale_service", service, replicas, ...seen, nowMs: backend.now() },
        request,
      );
      return { index, changes: [changeOfReplicas(before, replicas)] };
    },
    why: ({ params, signal }) => backend.why(serviceKey(params.namespace, params.name), { signal }),
    whatIf: async ({ body, query, signal }) => {
      const options = { hasValues: query.values === "true" };
      const fitted = fittedToRules(body.services, backend.facts());
      const specs = await pinned(fitted.specs, { isDryRun: true, signal });
      const nowMs = backend.now();
      const scaled = body.scale.map(({ namespace, name, replicas }) => {
        const service = serviceKey(namespace, name);
        return { service, replicas, before: find(service) };
      });
      const commands: Command[] = [
        ...supposedValues(backend.facts().state, specs),
        ...(specs.length === 0 ? [] : [{ kind: "put_services", specs, nowMs } as const]),
        ...scaled.map(
          ({ service, replicas }) => ({ kind: "scale_service", service, replicas, nowMs }) as const,
        ),
        ...supposedEligibility(backend.facts(), body),
      ];
      const before = backend.facts().state.services;
      const changes = [
        ...specs.map((spec) => changeOf(before.get(keyOf(spec)), spec, options)),
        ...scaled.map((each) => changeOfReplicas(each.before, each.replicas)),
      ];
      const { kill, addNodes } = body;
      const load = body.load?.map(({ namespace, name, ...amounts }) => ({
        service: serviceKey(namespace, name),
        ...amounts,
      }));
      const others = othersThan(specs, before);
      return {
        changes,
        others,
        ...backend.whatIf({ commands, kill, addNodes, ...(load && { load }) }),
      };
    },
    serviceHistory: async ({ params, query }) =>
      historyView(find(serviceKey(params.namespace, params.name)), {
        hasValues: query.values === "true",
      }),
    rollBackService: async (request) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = find(service);
      const { revision } = body;
      const chosen = revision === undefined ? {} : { revision };
      const about = { service, nowMs: backend.now(), ...expecting({ [service]: body.version }) };
      const index = await change({ kind: "roll_back_service", ...about, ...chosen }, request);
      return { index, changes: madeAt(index, changeBack(before, find(service), index)) };
    },
    steerService: async (request) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = find(service);
      const { action } = body;
      const about = { service, nowMs: backend.now(), ...expecting({ [service]: body.version }) };
      const index = await change({ kind: "steer_service", ...about, action }, request);
      return { index, changes: madeAt(index, changeOf(before, find(service).spec)) };
    },
    promoteService: async (request) => {
      const { params, body } = request;
      const source = find(serviceKey(params.namespace, params.name));
      const { to, isWhole, dryRun, version } = body;
      if (version !== undefined && version !== source.version) {
        const what = `${params.namespace}/${params.name} has changed since the plan was shown.`;
        throw new ApiError("conflict", `${what} Run the command again.`);
      }
      const target = backend.facts().state.services.get(serviceKey(to, params.name));
      const promoted = promotedSpec(source, target, { namespace: to, isWhole });
      const spec = withValueVersions(backend.facts().state, promoted);
      const changes = [changeOf(target, spec)];
      const { image } = spec.template;
      const shown = { changes, version: source.version, image, isPinned: isPinned(image) };
      const command: Command = { kind: "put_services", specs: [spec], nowMs: backend.now() };
      if (dryRun) indexOf(tried(command));
      if (dryRun || changes.every(({ action }) => action === "none")) {
        return { index: backend.facts().state.index, ...shown };
      }
      const index = await submit(command, request);
      return { ...shown, index, changes: madeAt(index, ...changes) };
    },
    steerRollout: async (request) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      find(service);
      const { action } = body;
      const about = { service, nowMs: backend.now(), ...expecting({ [service]: body.version }) };
      return { index: await submit({ kind: "steer_rollout", ...about, action }, request) };
    },
    triggerJob: async (request) => {
      const { params } = request;
      const service = serviceKey(params.namespace, params.name);
      const nowMs = backend.now();
      const index = await submit({ kind: "trigger_job", service, nowMs }, request);
      const runs = find(service).runs ?? [];
      return { index, run: runs.at(-1)?.number ?? 0 };
    },
    suspendSchedule: async (request) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const { isSuspended } = body;
      const nowMs = backend.now();
      const command: Command = { kind: "suspend_schedule", service, isSuspended, nowMs };
      return { index: await submit(command, request) };
    },
    listIntents: async () => [...backend.intents.views()],
    cancelIntent: ({ params }) => backend.intents.cancel(params.number),
    applyIntent: async ({ params, author, from, signal }) => ({
      left: (await backend.intents.apply(params.number, { author, from, signal })) ?? null,
    }),
    listTasks: async ({ query }) => taskViews(backend.facts(), query),
    nameCluster: async (request) => ({
      index: await submit({ kind: "name_cluster", ...request.body }, request),
    }),
    setMaxVoters: async (request) => ({
      index: await submit({ kind: "set_max_voters", ...request.body }, request),
    }),
    backup: async ({ signal }) => {
      const isConfirmed = await backend.catchUp({ signal }).then(
        () => true,
        (error: unknown) => {
          if (codeOf(error) === "no_quorum") return false;
          throw error;
        },
      );
      const { clusterId, index, services, maxVoters = null, quotas } = backend.facts().state;
      const specs = [...services.values()].map(({ spec }) => spec);
      const takenAt = timeText(backend.now());
      const settings = { maxVoters, quotas: Object.fromEntries(quotas) };
      return { clusterId, index, takenAt, isConfirmed, services: specs, ...settings };
    },
    recovery: ({ signal }) => backend.recovery.view({ signal }),
    recover: ({ body, signal }) => backend.recovery.recover(body.lost, { signal }),
  };
}

function indexOf(outcome: Outcome): number {
  if (outcome.kind === "accepted") return outcome.index;
  throw rejectionError(outcome);
}

/** The present value, then the value after each change, never two alike in a row. */
async function* watch<T>(
  backend: ApiBackend,
  read: () => T,
  signal: AbortSignal,
): AsyncIterable<T> {
  let changed = Promise.withResolvers<void>();
  const wake = () => changed.resolve();
  const stop = backend.subscribe(wake);
  signal.addEventListener("abort", wake, { once: true });
  try {
    let last: T | undefined;
    while (!signal.aborted) {
      changed = Promise.withResolvers<void>();
      const value = read();
      if (!sameValue(value, last)) yield value;
      last = value;
      await changed.promise;
    }
  } finally {
    stop();
    signal.removeEventListener("abort", wake);
  }
}
