import type { Place } from "./places.ts";

type Binding = {
  /** The first is the one that is shown. Letters as they are typed, others by name: `ctrl-d`. */
  readonly keys: readonly string[];
  readonly label: string;
  readonly group: "move" | "look" | "views" | "logs" | "change";
  /** Of the keys that lead to a view. */
  readonly place?: Place;
};

const table = {
  down: { keys: ["j", "down"], label: "down", group: "move" },
  up: { keys: ["k", "up"], label: "up", group: "move" },
  pageDown: { keys: ["ctrl-f", "pagedown"], label: "a page down", group: "move" },
  pageUp: { keys: ["ctrl-b", "pageup"], label: "a page up", group: "move" },
  first: { keys: ["g", "home"], label: "to the top", group: "move" },
  last: { keys: ["G", "end"], label: "to the end", group: "move" },
  open: { keys: ["enter"], label: "open", group: "move" },
  back: { keys: ["esc"], label: "back", group: "move" },
  goTo: { keys: [":"], label: "go to", group: "move" },
  filter: { keys: ["/"], label: "filter", group: "move" },
  trouble: { keys: ["ctrl-z"], label: "only trouble", group: "move" },
  help: { keys: ["?"], label: "keys", group: "move" },

  why: { keys: ["w"], label: "why", group: "look" },
  logs: { keys: ["l", "L"], label: "logs", group: "look" },
  shell: { keys: ["s", "S"], label: "shell", group: "look" },
  details: { keys: ["d"], label: "details", group: "look" },
  events: { keys: ["e"], label: "events", group: "look" },
  history: { keys: ["h"], label: "history", group: "look" },
  mark: { keys: ["space"], label: "choose for logs", group: "look" },
  byCpu: { keys: ["C"], label: "sort by CPU", group: "look" },
  byMemory: { keys: ["M"], label: "sort by memory", group: "look" },
  byName: { keys: ["N"], label: "sort by name", group: "look" },

  overview: { keys: ["1"], label: "overview", group: "views", place: { kind: "overview" } },
  services: { keys: ["2"], label: "services", group: "views", place: { kind: "services" } },
  tasks: { keys: ["3"], label: "tasks", group: "views", place: { kind: "tasks" } },
  machines: { keys: ["4"], label: "machines", group: "views", place: { kind: "machines" } },
  allEvents: { keys: ["5"], label: "events", group: "views", place: { kind: "events" } },
  allLogs: { keys: ["6"], label: "logs", group: "views", place: { kind: "logs", objects: [] } },

  wrap: { keys: ["w"], label: "wrap", group: "logs" },
  times: { keys: ["t"], label: "times", group: "logs" },

  scale: { keys: ["="], label: "scale", group: "change" },
  restart: { keys: ["r"], label: "restart; drain a machine", group: "change" },
  undo: { keys: ["u"], label: "roll back; resume a machine", group: "change" },
  goOn: { keys: ["c"], label: "go on with an update", group: "change" },
  stop: { keys: ["x"], label: "stop, or start", group: "change" },
  remove: { keys: ["ctrl-d"], label: "remove", group: "change" },
} as const satisfies Readonly<Record<string, Binding>>;

/** What a key is for. */
export type Verb = keyof typeof table;

/** Those of k9s where it has one. Each of the group `change` only opens a question. */
export const bindings: Readonly<Record<Verb, Binding>> = table;

export const verbs: readonly Verb[] = Object.keys(table) as Verb[];

/** In logs `w` wraps, as in k9s. */
export function verbOf(key: string, place: Place): Verb | undefined {
  const bound = verbs.filter((verb) => bindings[verb].keys.includes(key));
  const ofLogs = bound.find((verb) => bindings[verb].group === "logs");
  return place.kind === "logs" ? (ofLogs ?? bound[0]) : bound.find((verb) => verb !== ofLogs);
}
