// Resolves the text of the `:` prompt to screens, services, tasks and nodes.

import type { Mirror } from "./mirror.ts";
import { type Place, placeOfTask } from "./places.ts";

export type Destination = {
  /** The completed input. */
  readonly text: string;
  /** `view`, `service`, `node` and so on. */
  readonly what: string;
  readonly place: Place;
};

type View = {
  /** The canonical name, then aliases such as those of k9s and kubectl. */
  readonly names: string;
  readonly place?: Place;
  readonly ofNamespace?: (namespace: string) => Place;
  readonly ofService?: (service: string) => Place;
};

const views: readonly View[] = [
  { names: "overview status pulse pulses pu home", place: { kind: "overview" } },
  {
    names: "services service svc deployments deployment deploy dp ds sts jobs job cronjobs cj ls",
    place: { kind: "services" },
    ofNamespace: (namespace) => ({ kind: "services", namespace }),
  },
  {
    names: "tasks task pods pod po ps containers",
    place: { kind: "tasks" },
    ofNamespace: (namespace) => ({ kind: "tasks", namespace }),
  },
  { names: "nodes node no machines machine", place: { kind: "machines" } },
  { names: "namespaces namespace ns", place: { kind: "namespaces" } },
  {
    names: "events event ev",
    place: { kind: "events" },
    ofService: (object) => ({ kind: "events", object }),
  },
  {
    names: "logs log",
    place: { kind: "logs", objects: [] },
    ofNamespace: (namespace) => ({ kind: "logs", objects: [], namespace }),
    ofService: (service) => ({ kind: "logs", objects: [service] }),
  },
  { names: "why", ofService: (service) => ({ kind: "why", service }) },
  { names: "history rs", ofService: (service) => ({ kind: "history", service }) },
  { names: "queue waiting", place: { kind: "waiting" } },
  { names: "doctor", place: { kind: "doctor" } },
];

type Candidate = Destination & { readonly names: readonly string[] };

/**
 * Returns the matches, best first, for input such as `po`, `po shop`, `web.2`, `n1` or `logs web`.
 */
export function destinations(typed: string, mirror: Mirror, most = 8): readonly Destination[] {
  const [first = "", second] = typed.trim().toLowerCase().split(/\s+/);
  const view = views.find(({ names }) => names.split(" ").includes(first));
  const isNarrowed = view !== undefined && (second !== undefined || view.place === undefined);
  const candidates = isNarrowed ? narrowed(view, mirror) : everything(mirror, first.includes("."));
  const sought = isNarrowed ? (second ?? "") : first;
  return candidates
    .map((candidate) => ({ candidate, rank: rankOf(candidate.names, sought) }))
    .filter(({ rank }) => rank >= 0)
    .sort((a, b) => a.rank - b.rank)
    .slice(0, most)
    .map(({ candidate: { text, what, place } }) => ({ text, what, place }));
}

/** 0 for an exact match, 1 for a prefix, 2 for a substring, and -1 for none. */
function rankOf(names: readonly string[], sought: string): number {
  const lower = names.map((name) => name.toLowerCase());
  return [
    lower.includes(sought),
    lower.some((name) => name.startsWith(sought)),
    lower[0]?.includes(sought),
  ].indexOf(true);
}

export function namespacesOf({ services }: Mirror): readonly string[] {
  return [...new Set(services.all.map(({ namespace }) => namespace))];
}

function everything(mirror: Mirror, hasTasks: boolean): readonly Candidate[] {
  const named = (what: string, place: Place, ...names: string[]): Candidate => ({
    text: names[0] ?? "",
    what,
    place,
    names,
  });
  return [
    ...views.flatMap(({ names, place }) =>
      place ? [named("view", place, ...names.split(" "))] : [],
    ),
    ...mirror.services.all.map(({ id, name }) =>
      named("service", { kind: "service", service: id }, id, name),
    ),
    ...mirror.nodes.all.map(({ name }) => named("node", { kind: "machine", name }, name)),
    ...namespacesOf(mirror).map((namespace) =>
      named("namespace", { kind: "services", namespace }, namespace),
    ),
    ...(hasTasks ? mirror.tasks.all : [])
      .filter(({ desired }) => desired === "running")
      .map((task) => named("task", placeOfTask(task), `${task.namespace}/${task.name}`, task.name)),
  ];
}

function narrowed({ names, ofNamespace, ofService }: View, mirror: Mirror): readonly Candidate[] {
  const [word] = names.split(" ");
  const services = mirror.services.all.flatMap(({ id, name }) =>
    ofService
      ? [{ text: `${word} ${id}`, what: "service", place: ofService(id), names: [id, name] }]
      : [],
  );
  const namespaces = namespacesOf(mirror).flatMap((name) =>
    ofNamespace
      ? [{ text: `${word} ${name}`, what: "namespace", place: ofNamespace(name), names: [name] }]
      : [],
  );
  return [...services, ...namespaces];
}
