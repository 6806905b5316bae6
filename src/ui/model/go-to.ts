// Resolves the text of the `:` prompt to screens, services, tasks and nodes.

import type { Mirror } from "./mirror.ts";
import { routeToTask, type UiRoute } from "./routes.ts";

export type GoToDestination = {
  /** The completed input. */
  readonly text: string;
  /** `view`, `service`, `node` and so on. */
  readonly category: string;
  readonly route: UiRoute;
};

type View = {
  /** The canonical name, then aliases such as those of k9s and kubectl. */
  readonly names: string;
  readonly route?: UiRoute;
  readonly forNamespace?: (namespace: string) => UiRoute;
  readonly forService?: (service: string) => UiRoute;
};

const views: readonly View[] = [
  { names: "overview status pulse pulses pu home", route: { kind: "overview" } },
  {
    names: "services service svc deployments deployment deploy dp ds sts jobs job cronjobs cj ls",
    route: { kind: "services" },
    forNamespace: (namespace) => ({ kind: "services", namespace }),
  },
  {
    names: "tasks task pods pod po ps containers",
    route: { kind: "tasks" },
    forNamespace: (namespace) => ({ kind: "tasks", namespace }),
  },
  { names: "nodes node no machines machine", route: { kind: "nodes" } },
  { names: "namespaces namespace ns", route: { kind: "namespaces" } },
  {
    names: "events event ev",
    route: { kind: "events" },
    forService: (object) => ({ kind: "events", object }),
  },
  {
    names: "logs log",
    route: { kind: "logs", objects: [] },
    forNamespace: (namespace) => ({ kind: "logs", objects: [], namespace }),
    forService: (service) => ({ kind: "logs", objects: [service] }),
  },
  { names: "why", forService: (service) => ({ kind: "why", service }) },
  { names: "history rs", forService: (service) => ({ kind: "history", service }) },
  {
    names: "volumes volume vol pvc pv backups",
    route: { kind: "volumes" },
    forNamespace: (namespace) => ({ kind: "volumes", namespace }),
  },
  { names: "queue waiting", route: { kind: "queue" } },
  { names: "doctor", route: { kind: "doctor" } },
];

const maxDestinations = 8;

type Candidate = GoToDestination & { readonly names: readonly string[] };

/**
 * Returns the matches, best first, for input such as `po`, `po shop`, `web.2`, `n1` or `logs web`.
 */
export function findDestinations(input: string, mirror: Mirror): readonly GoToDestination[] {
  const [first = "", second] = input.trim().toLowerCase().split(/\s+/);
  const view = views.find(({ names }) => names.split(" ").includes(first));
  const isNarrowed = view !== undefined && (second !== undefined || view.route === undefined);
  const candidates = isNarrowed ? viewCandidates(view, mirror) : allCandidates(mirror, first);
  const term = isNarrowed ? (second ?? "") : first;
  return candidates
    .map((candidate) => ({ candidate, rank: rankMatch(candidate.names, term) }))
    .filter(({ rank }) => rank >= 0)
    .sort((a, b) => a.rank - b.rank)
    .slice(0, maxDestinations)
    .map(({ candidate: { text, category, route } }) => ({ text, category, route }));
}

/** 0 for an exact match, 1 for a prefix, 2 for a substring, and -1 for none. */
function rankMatch(names: readonly string[], term: string): number {
  const lower = names.map((name) => name.toLowerCase());
  return [
    lower.includes(term),
    lower.some((name) => name.startsWith(term)),
    lower[0]?.includes(term),
  ].indexOf(true);
}

export function listMirrorNamespaces({ services }: Mirror): readonly string[] {
  return [...new Set(services.all.map(({ namespace }) => namespace))];
}

function allCandidates(mirror: Mirror, term: string): readonly Candidate[] {
  const candidate = (category: string, route: UiRoute, ...names: string[]): Candidate => ({
    text: names[0] ?? "",
    category,
    route,
    names,
  });
  return [
    ...views.flatMap(({ names, route }) =>
      route ? [candidate("view", route, ...names.split(" "))] : [],
    ),
    ...mirror.services.all.map(({ id, name }) =>
      candidate("service", { kind: "service", service: id }, id, name),
    ),
    ...mirror.nodes.all.map(({ name }) => candidate("node", { kind: "node", name }, name)),
    ...listMirrorNamespaces(mirror).map((namespace) =>
      candidate("namespace", { kind: "services", namespace }, namespace),
    ),
    ...(/[.-]/.test(term) ? mirror.tasks.all : [])
      .filter(({ desired, pod }) => desired === "running" && (term.includes(".") || pod))
      .map((task) =>
        candidate(
          "task",
          routeToTask(task),
          `${task.namespace}/${task.name}`,
          task.name,
          task.pod ?? task.name,
        ),
      ),
  ];
}

function viewCandidates(
  { names, forNamespace, forService }: View,
  mirror: Mirror,
): readonly Candidate[] {
  const [word] = names.split(" ");
  const services = mirror.services.all.flatMap(({ id, name }) =>
    forService
      ? [{ text: `${word} ${id}`, category: "service", route: forService(id), names: [id, name] }]
      : [],
  );
  const namespaces = listMirrorNamespaces(mirror).flatMap((name) =>
    forNamespace
      ? [
          {
            text: `${word} ${name}`,
            category: "namespace",
            route: forNamespace(name),
            names: [name],
          },
        ]
      : [],
  );
  return [...services, ...namespaces];
}
