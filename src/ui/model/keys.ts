// The key bindings of the dashboard and the terminal UI.

import type { UiRoute } from "./routes.ts";

type Binding = {
  /** The first is displayed. Characters are literal, and other keys are named, as `ctrl-d`. */
  readonly keys: readonly string[];
  readonly label: string;
  readonly group: "move" | "inspect" | "views" | "logs" | "change";
  /** Set for keys that navigate. */
  readonly route?: UiRoute;
};

const table = {
  down: { keys: ["j", "down"], label: "down", group: "move" },
  up: { keys: ["k", "up"], label: "up", group: "move" },
  pageDown: { keys: ["ctrl-f", "pagedown"], label: "page down", group: "move" },
  pageUp: { keys: ["ctrl-b", "pageup"], label: "page up", group: "move" },
  first: { keys: ["g", "home"], label: "to the top", group: "move" },
  last: { keys: ["G", "end"], label: "to the end", group: "move" },
  open: { keys: ["enter"], label: "open", group: "move" },
  back: { keys: ["esc"], label: "back", group: "move" },
  goTo: { keys: [":"], label: "go to", group: "move" },
  filter: { keys: ["/"], label: "filter", group: "move" },
  problems: { keys: ["ctrl-z"], label: "problems only", group: "move" },
  help: { keys: ["?"], label: "keys", group: "move" },

  why: { keys: ["w"], label: "why", group: "inspect" },
  logs: { keys: ["l", "L"], label: "logs", group: "inspect" },
  shell: { keys: ["s", "S"], label: "shell", group: "inspect" },
  details: { keys: ["d"], label: "details", group: "inspect" },
  events: { keys: ["e"], label: "events", group: "inspect" },
  history: { keys: ["h"], label: "history", group: "inspect" },
  mark: { keys: ["space"], label: "select for logs", group: "inspect" },
  byCpu: { keys: ["C"], label: "sort by CPU", group: "inspect" },
  byMemory: { keys: ["M"], label: "sort by memory", group: "inspect" },
  byName: { keys: ["N"], label: "sort by name", group: "inspect" },

  overview: { keys: ["1"], label: "overview", group: "views", route: { kind: "overview" } },
  services: { keys: ["2"], label: "services", group: "views", route: { kind: "services" } },
  tasks: { keys: ["3"], label: "tasks", group: "views", route: { kind: "tasks" } },
  nodes: { keys: ["4"], label: "nodes", group: "views", route: { kind: "nodes" } },
  allEvents: { keys: ["5"], label: "events", group: "views", route: { kind: "events" } },
  allLogs: { keys: ["6"], label: "logs", group: "views", route: { kind: "logs", objects: [] } },
  volumes: { keys: ["7"], label: "volumes", group: "views", route: { kind: "volumes" } },

  wrap: { keys: ["w"], label: "wrap", group: "logs" },
  times: { keys: ["t"], label: "times", group: "logs" },

  scale: { keys: ["="], label: "scale", group: "change" },
  restart: { keys: ["r"], label: "restart; drain a node", group: "change" },
  undo: { keys: ["u"], label: "roll back; resume a node", group: "change" },
  resume: { keys: ["c"], label: "resume a rollout", group: "change" },
  stop: { keys: ["x"], label: "stop or start", group: "change" },
  remove: { keys: ["ctrl-d"], label: "remove", group: "change" },
} as const satisfies Readonly<Record<string, Binding>>;

export type KeyAction = keyof typeof table;

/** Follows k9s where it has a binding. A key of the `change` group only opens a confirmation. */
export const keyBindings: Readonly<Record<KeyAction, Binding>> = table;

export const keyActions: readonly KeyAction[] = Object.keys(table) as KeyAction[];

/** In logs, `w` toggles wrapping, as in k9s. */
export function findKeyAction(key: string, route: UiRoute): KeyAction | undefined {
  const bound = keyActions.filter((action) => keyBindings[action].keys.includes(key));
  const logAction = bound.find((action) => keyBindings[action].group === "logs");
  return route.kind === "logs"
    ? (logAction ?? bound[0])
    : bound.find((action) => action !== logAction);
}
