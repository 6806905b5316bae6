import { firstClientPort } from "../../../../agent/index.ts";
import type { Target } from "../../../../api/contract/index.ts";
import { portTexts } from "../../../../api/views/task-network.ts";
import { type NodeId, splitServiceKey } from "../../../../lib/index.ts";
import { nearest } from "../../../../lib/nearest.ts";
import {
  addressNumber,
  type ClusterState,
  isAsleep,
  isInRange,
  memberStatus,
  nodeName,
  type Observations,
} from "../../../../model/state/index.ts";
import {
  barrierBetween,
  callable,
  commonNetworks,
  type Directory,
  type Entry,
  lookUp,
  type NamedService,
  type NamedTask,
  ranks,
  serviceZone,
  takers,
} from "../../../../proxy/discovery/index.ts";
import { someOf } from "./own-names.ts";

/** They are a part of the JSON output: none is ever renamed. */
type Cause =
  | "unknown_name"
  | "no_network"
  | "no_common_network"
  | "not_allowed"
  | "internal"
  | "no_replica"
  | "not_healthy"
  | "not_listening"
  | "localhost_only"
  | "silent_node"
  | "before_names"
  | "names_off"
  | "firewall"
  | "no_resolver"
  | "failed"
  | "not_known";

export type Verdict = {
  /** Null: nothing stands in the way. */
  readonly cause: Cause | null;
  readonly message: string;
  readonly remedy: string;
};

/** What should come of a call, by what is agreed and reported. */
export type Expectation = Verdict & {
  /** The port to try: where none was asked for, one on which somebody listens. */
  readonly port?: number | undefined;
  /** It is called by a name or an address that is none of the cluster's. */
  readonly isOutside?: boolean;
  /** Who takes the call, or would if it listened. Absent for what is no service. */
  readonly tasks?: readonly NamedTask[];
};

export type Question = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly directory: Directory;
  readonly from: NamedService;
  readonly target: Target;
};

/** Follows a call by the very functions that the proxy goes by, up to the first thing in its way. */
export function expectCall(question: Question): Expectation {
  const {
    directory,
    from,
    target: { host },
  } = question;
  if (from.networks.length === 0) {
    return {
      cause: "no_network",
      message: `${from.key} has no network at all.`,
      remedy: "Take `network_mode: none` out of its file.",
    };
  }
  if (isAddress(host)) return toAddress(question, host);
  const found = lookUp(directory, from, host);
  if (found.kind === "alias") return toOutside(question, found.name);
  if (found.kind === "addresses") {
    const [address] = found.addresses;
    if (address !== undefined) return toAddress(question, address);
    const remedy = `See: skein why ${from.key} --to ${host.slice("tasks.".length)}`;
    return {
      cause: "not_healthy",
      message: `${host} lists the healthy replicas, and there is none.`,
      remedy,
    };
  }
  const hidden = found.hidden ?? elsewhere(question);
  if (hidden !== undefined) return apart(from, hidden);
  const labels = host.toLowerCase().replace(/\.$/, "");
  const isOurs =
    !labels.includes(".") || /\.(\d+|svc)$/.test(labels) || labels.endsWith(serviceZone);
  return isOurs ? unknownName(question) : toOutside(question, host);
}

export function isAddress(host: string): boolean {
  return !Number.isNaN(addressNumber(host));
}

/** The service of another namespace that may be meant, of which the resolver tells nothing. */
function elsewhere({ directory, from, target: { host } }: Question): NamedService | undefined {
  const found = lookUp(directory, undefined, host);
  const meant =
    found.kind === "addresses"
      ? found.addresses.flatMap((address) => directory.entries.get(address)?.service ?? [])
      : directory.named.get(host.toLowerCase());
  return meant?.find((service) => commonNetworks(from, service).length === 0);
}

export function unknownName({ directory, from, target: { host } }: Question): Verdict {
  const known = directory.table.services.flatMap((service) => {
    const { namespace, name } = splitServiceKey(service.key);
    const own = [
      name,
      `${name}.${namespace}`,
      ...service.places.map((place) => `${name}.${place.name}`),
    ];
    return service.isRemoved
      ? []
      : commonNetworks(from, service).flatMap(({ aliases }) => [...own, ...aliases]);
  });
  const names = [...known, ...Object.keys({ ...from.links, ...from.externals })];
  const meant = nearest(
    host,
    names.filter((name) => name !== host),
  );
  return {
    cause: "unknown_name",
    message: `Nothing that ${from.key} sees is called "${host}".`,
    remedy:
      meant === undefined
        ? `See whom it may call: skein inspect ${from.key}`
        : `Did you mean "${meant}"?`,
  };
}

function apart(from: NamedService, to: NamedService): Verdict {
  const on = ({ key, networks }: NamedService) =>
    `${key} is on ${someOf(networks.map(({ name }) => name)) || "none"}`;
  const isBeside = splitServiceKey(from.key).namespace === splitServiceKey(to.key).namespace;
  return {
    cause: "no_common_network",
    message: `They have no common network: ${on(from)}; ${on(to)}.`,
    remedy: `Name the same network under \`networks\` of both${isBeside ? "" : ", with `external: true` in both files"}.`,
  };
}

function toOutside({ from, target: { host } }: Question, outside: string): Expectation {
  const what = `${outside === host ? host : `${host} stands for ${outside}, which`} is outside the cluster`;
  if (!from.isInternal)
    return { cause: null, message: `${what}.`, remedy: "", isOutside: outside === host };
  return {
    cause: "internal",
    message: `${what}, and all networks of ${from.key} are internal.`,
    remedy: "Put it on one more network, without `internal: true`.",
  };
}

function toAddress(question: Question, address: string): Expectation {
  const { directory, from, target } = question;
  if (address.startsWith("127.")) {
    return {
      cause: null,
      isOutside: true,
      message: `${address} is the caller itself; other services are called by their names.`,
      remedy: "",
    };
  }
  const entry = directory.entries.get(address);
  if (entry === undefined) {
    return isInRange(directory.range, address)
      ? unknownName(question)
      : toOutside(question, address);
  }
  const to = entry.service;
  const port = target.port ?? callable(entry).flatMap((task) => task[target.protocol])[0];
  const barrier = barrierBetween(from, to);
  if (barrier === undefined)
    return toSleeper(question, to) ?? { port, ...toTasks(question, entry, port) };
  if (barrier === "no_common_network") return { port, ...apart(from, to) };
  const { namespace, name } = splitServiceKey(from.key);
  return {
    port,
    cause: barrier,
    message: `${from.key} is not in x-network.allow of ${to.key}, which names ${someOf(to.allow ?? []) || "nobody"}.`,
    remedy: `Add "${splitServiceKey(to.key).namespace === namespace ? name : from.key}" to that list.`,
  };
}

/** Undefined unless the call would wake a service. */
function toSleeper({ state, target }: Question, to: NamedService): Expectation | undefined {
  const service = state.services.get(to.key);
  const port = to.wakesAt?.[target.protocol].find((each) => each === (target.port ?? each));
  if (service === undefined || !isAsleep(service) || port === undefined) return undefined;
  const message = `${to.key} is asleep; a call to ${port}/${target.protocol} wakes it.`;
  return { port, tasks: [], cause: null, message, remedy: "" };
}

function toTasks(question: Question, entry: Entry, port: number | undefined): Expectation {
  const {
    state,
    from,
    target: { protocol },
  } = question;
  const { service, place, address } = entry;
  const name = place === undefined ? service.key : `${service.key}.${place}`;
  const tasks = port === undefined ? [] : takers(entry, protocol, port);
  if (tasks.length > 0) {
    const networks = someOf(commonNetworks(from, service).map((each) => each.name));
    const nodes = someOf([...new Set(tasks.map(({ nodeId }) => nodeName(state, nodeId)))].sort());
    return {
      tasks,
      cause: null,
      message: `${name} is ${address} on network ${networks}, and listens on ${port}/${protocol} on ${nodes}.`,
      remedy: "",
    };
  }
  const able = callable(entry);
  if (able.length > 0 && protocol === "udp" && port !== undefined && port >= firstClientPort) {
    return {
      tasks: able,
      cause: "not_listening",
      message: `Nobody is known to listen on ${port}/udp of ${name}: from ${firstClientPort} on, a UDP port counts only where it is declared.`,
      remedy: `See that the service has \`expose: ["${port}/udp"]\`.`,
    };
  }
  if (able.length > 0) {
    const all = able.flatMap(portTexts);
    // Only some are named: first those of the kind that was asked for.
    const ports = new Set([...all.filter((text) => text.endsWith(protocol)), ...all]);
    const asked = port === undefined ? `any ${protocol.toUpperCase()} port` : `${port}/${protocol}`;
    return {
      tasks: able,
      cause: "not_listening",
      message: `Nobody listens on ${asked} of ${name}; it listens on ${someOf([...ports]) || "no port"}.`,
      remedy:
        ports.size === 0
          ? `It may still be starting. See: skein logs ${service.key}`
          : "Call the port that the program listens on, not a published one.",
    };
  }
  const remedy = `See: skein why ${service.key}`;
  if (entry.tasks.some(({ rank = 0 }) => rank >= ranks.unhealthy)) {
    return { cause: "not_healthy", message: `No replica of ${name} is healthy.`, remedy };
  }
  return (
    silence(
      question,
      entry.tasks
        .map(({ nodeId }) => nodeId)
        .filter((node) => memberStatus(question.observations, node) !== "alive"),
    ) ?? { cause: "no_replica", message: `No replica of ${name} runs.`, remedy }
  );
}

/** Undefined where no machine is silent. */
export function silence(
  { state, target }: Question,
  nodes: readonly NodeId[],
): Verdict | undefined {
  if (nodes.length === 0) return undefined;
  const names = someOf([...new Set(nodes)].map((node) => nodeName(state, node)));
  return {
    cause: "silent_node",
    message: `No answer comes from ${names}, where ${target.host} runs.`,
    remedy: "See: skein doctor",
  };
}
