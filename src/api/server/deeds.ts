import { splitServiceKey } from "../../lib/index.ts";
import { type ClusterState, type Deed, taskName } from "../../model/state/index.ts";
import type { ConsoleRequest } from "../contract/console/request.ts";
import type { Asking, Handlers, PostedRouteName, RouteRequest } from "../contract/contract.ts";
import type { RouteName, RouteResponse } from "../contract/routes.ts";

/** What requests do beside the log, in words for the audit. */

type Told<Name extends RouteName> = (
  request: RouteRequest<Name>,
  answer: RouteResponse<Name>,
) => Deed | false;

/** Its entry of the log is in the audit. */
const agreed = undefined;
/** It asks, or hands over bytes that change nothing until a service names them. */
const changesNothing = undefined;

const cluster = { kind: "cluster", name: "cluster" } as const;

function deed(action: string, object: Deed["object"], ...details: (string | false)[]): Deed {
  return { action, object, details: details.filter((line) => line !== false) };
}

const volume = (name: string) => ({ kind: "volume", name });
const image = (name: string) => ({ kind: "image", name });
const firewall = { kind: "firewall", name: "own" };

/** Of each route that is no `GET`, so that a new one cannot be forgotten. */
const deeds: { readonly [Name in PostedRouteName]: Told<Name> | undefined } & {
  readonly backup: Told<"backup">;
} = {
  askUpgrade: ({ params, body }) =>
    (body.kind === "switch" || body.kind === "back") &&
    deed("upgrade", { kind: "node", name: params.node }, "name" in body ? body.name : "back"),
  tryFirewall: ({ body }) =>
    deed(
      "try",
      firewall,
      ...body.allow.map((each) => `allow ${each}`),
      ...body.trust.map((each) => `trust ${each}`),
    ),
  confirmFirewall: () => deed("confirm", firewall),
  disableFirewall: () => deed("disable", firewall),
  pushImage: ({ body }, { nodes }) =>
    deed("push", image(body.image), ...nodes.map(({ node }) => `to ${node}`)),
  loadImage: ({ body }, { missing }) => missing.length === 0 && deed("load", image(body.image)),
  pruneImages: ({ body }, { removed }) =>
    !body.dryRun &&
    deed("prune", image("*"), ...removed.map((copy) => `${copy.image} on ${copy.node}`)),
  removeVolume: ({ params, query }) => deed("rm", volume(params.volume), `on ${query.node}`),
  copyVolume: ({ params, body }, { node }) =>
    deed("copy", volume(params.volume), `from ${node} to ${body.to}`, !!body.replace && "replace"),
  exportVolume: ({ params }, { node }) => deed("export", volume(params.volume), `on ${node}`),
  importVolume: ({ params, body }, { node }) =>
    deed("import", volume(params.volume), `on ${node}`, !!body.replace && "replace"),
  checkDelivery: ({ body }) => body.overwrite && deed("overwrite", volume(body.volume)),
  cancelIntent: (_, { number, change }) => deed("cancel", queuedChange(number), change),
  applyIntent: ({ params }) => deed("apply", queuedChange(params.number)),
  recover: ({ body }) => deed("recover", cluster, ...body.lost.map((id) => `gives up ${id}`)),
  setLogLevel: ({ query, body }) =>
    deed("log-level", cluster, body.level ?? "as started", query.nodes !== "" && query.nodes),
  // These change nothing, and give away values or keys.
  backup: () => deed("export", cluster, "services"),
  backupValue: ({ params, body }) => deed("export", params, `version ${body.version}`),
  backupHttps: ({ body }) =>
    body.publicKey !== undefined && deed("export", { kind: "certificate", name: "*" }, "keys"),
  removeNode: agreed,
  setEligibility: agreed,
  labelNode: agreed,
  setMaxVoters: agreed,
  nameCluster: agreed,
  setQuota: agreed,
  removeNamespace: agreed,
  applyServices: agreed,
  removeServices: agreed,
  removeService: agreed,
  scaleService: agreed,
  steerService: agreed,
  steerRollout: agreed,
  rollBackService: agreed,
  promoteService: agreed,
  triggerJob: agreed,
  suspendSchedule: agreed,
  createToken: agreed,
  revokeToken: agreed,
  putValue: agreed,
  removeValue: agreed,
  renewCertificate: agreed,
  localAuthority: agreed,
  restoreHttps: agreed,
  doctor: changesNothing,
  reach: changesNothing,
  whatIf: changesNothing,
  offerImage: changesNothing,
  missingContent: changesNothing,
  spreadContent: changesNothing,
  checkLogin: changesNothing,
};

/** Numbers count on the machine that keeps the change, which the record names. */
export function queuedChange(number: number): Deed["object"] {
  return { kind: "change", name: String(number) };
}

export type NoteDeed = (deed: Deed, asking: Omit<Asking, "signal">) => void;

/** The handlers, of which those that act beside the log say so once they have accepted a request. */
export function notingDeeds(handlers: Handlers, note: NoteDeed): Handlers {
  // The tables tie each name to its own types, which a loop over names cannot see.
  type Handler = (request: Asking) => Promise<unknown> | AsyncIterable<unknown>;
  type Telling = (request: Asking, answer: unknown) => Deed | false;
  const noting = (handler: Handler, told: Telling): Handler => {
    const tell = (request: Asking, answer: unknown) => {
      const done = told(request, answer);
      if (done !== false) note(done, request);
      return answer;
    };
    async function* toldAtFirst(request: Asking, documents: AsyncIterable<unknown>) {
      let count = 0;
      for await (const document of documents) {
        count += 1;
        yield count === 1 ? tell(request, document) : document;
      }
    }
    return (request) => {
      const result = handler(request);
      return Symbol.asyncIterator in result
        ? toldAtFirst(request, result)
        : result.then((answer) => tell(request, answer));
    };
  };
  const wrapped = Object.entries(deeds).flatMap(([name, told]) =>
    told ? [[name, noting(handlers[name as RouteName] as Handler, told as Telling)]] : [],
  );
  return { ...handlers, ...Object.fromEntries(wrapped) };
}

/** Undefined where there is no such task, or nothing to tell. Of a command only its program is. */
export function consoleDeed(state: ClusterState, request: ConsoleRequest): Deed | undefined {
  const task = state.tasks.get(request.taskId);
  if (task === undefined) return undefined;
  const { namespace, name: service } = splitServiceKey(task.service);
  const object = { kind: "task", namespace, service, name: taskName(state, task), id: task.id };
  const inPod = request.container !== undefined && `container ${request.container}`;
  switch (request.kind) {
    case "exec": {
      const [program] = /^[\w./+-]+(?!\S)/.exec(request.command[0] ?? "") ?? [];
      const user = request.user !== undefined && `user ${request.user}`;
      return deed("exec", object, program !== undefined && `program ${program}`, user, inPod);
    }
    case "attach":
      return deed("attach", object, inPod);
    case "download":
      return deed("cp", object, `from ${request.path}`, inPod);
    case "upload":
      return deed("cp", object, `to ${request.path}`, inPod);
    case "connect":
      return deed("port-forward", object, `port ${request.port}`, inPod);
    case "stat":
      return undefined;
  }
}
