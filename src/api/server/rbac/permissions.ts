import { imagesOf } from "../../../model/state/index.ts";
import type { IntentView } from "../../contract/cluster/offline-queue.ts";
import { listOf } from "../../contract/common/queries.ts";
import type { RouteRequest } from "../../contract/contract.ts";
import type { RouteName, RouteResponse } from "../../contract/routes.ts";
import { checkOwn, checkPromotion, checkRollback, checkSpec, checkValue } from "./deployable.ts";
import { Refusal, type Scope } from "./scope.ts";
import * as shown from "./shown.ts";

/** What a token is held to beside its role. */
export type Around = Scope & { readonly intents: () => readonly IntentView[] };

/**
 * Who may use a route: `role` and those above it. For all but admins, `admits` throws where the
 * request is about what is not theirs, and `shows` leaves of the answer, or of each document of a
 * stream, what they may see. Sentences are cleaned afterwards (`sentences.ts`).
 */
export type Permission<Name extends RouteName> =
  | { readonly role: "admin" }
  | {
      readonly role: "viewer" | "deploy";
      readonly admits: (request: RouteRequest<Name>, scope: Around) => void;
      readonly shows: (answer: RouteResponse<Name>, scope: Scope) => RouteResponse<Name>;
    };

const admins = { role: "admin" } as const;

/** The request names nothing of a namespace. */
const anybody = (): void => undefined;

/** The answer is about what was admitted, or about no namespace, and holds no value. */
const whole = <Answer>(answer: Answer): Answer => answer;

function inPath({ params }: { readonly params: { readonly namespace: string } }, scope: Scope) {
  scope.need(params.namespace);
}

type Selecting = { readonly query: { readonly namespace?: string | undefined } };

function inQuery({ query }: Selecting, scope: Scope) {
  scope.need(query.namespace);
}

function wholeCluster(_: unknown, scope: Scope) {
  if (!scope.isWholeCluster) throw scope.refusal("and this is about the whole cluster");
}

function ownVolume({ params }: { readonly params: { readonly volume: string } }, scope: Scope) {
  checkOwn(scope, { kind: "volume", name: params.volume });
}

/** What is another's may be an admin's, whose right would go with it. */
function ownIntent(
  { params, author }: RouteRequest<"cancelIntent" | "applyIntent">,
  scope: Around,
) {
  const intent = scope.intents().find(({ number }) => number === params.number);
  if (intent === undefined || intent.author === author) return;
  throw new Refusal(`Only an admin may decide on change ${params.number}: it is somebody else's.`);
}

function ownFigures(request: RouteRequest<"figureHistory">, scope: Scope) {
  inQuery(request, scope);
  const { object, namespace } = request.query;
  const [kind, first = ""] = object.split("/");
  if (kind === "task" || kind === "service") scope.need(first);
  if (kind !== "route" || namespace !== undefined || scope.isWholeCluster) return;
  const isShared = scope.othersSpecs.some(({ ingress }) =>
    ingress.some(({ host }) => host === first),
  );
  if (isShared || !shown.isOwnHost(first, scope)) throw scope.refusal("so name one of them");
}

function needValues(scope: Scope, isAsked: boolean) {
  if (isAsked && !scope.seesValues) {
    throw new Refusal("A viewer sees no values. That takes a token of the role deploy or admin.");
  }
}

const readsService = { role: "viewer", admits: inPath, shows: whole } as const;
const changesService = { role: "deploy", admits: inPath, shows: whole } as const;
const listsServices = { role: "viewer", admits: inQuery, shows: shown.services } as const;
const listsEvents = { role: "viewer", admits: inQuery, shows: shown.events } as const;
const worksOnVolume = { role: "deploy", admits: ownVolume, shows: shown.volumeStep } as const;
/** Bytes and images go by their digests, and change nothing until a service names them. */
const handsOver = { role: "deploy", admits: anybody, shows: whole } as const;

/** Every route has its line. `docs/explanation/trust.md` says the same to people. */
export const permissions: { readonly [Name in RouteName]: Permission<Name> } = {
  whoami: { role: "viewer", admits: anybody, shows: whole },
  openApi: { role: "viewer", admits: anybody, shows: whole },
  status: { role: "viewer", admits: anybody, shows: shown.status },
  listNodes: { role: "viewer", admits: anybody, shows: whole },
  getNode: { role: "viewer", admits: anybody, shows: shown.node },
  removeNode: admins,
  setEligibility: admins,
  labelNode: admins,
  askUpgrade: admins,
  setMaxVoters: admins,
  nameCluster: admins,
  doctor: { role: "viewer", admits: wholeCluster, shows: whole },
  debugBundle: admins,
  listLogLevels: admins,
  setLogLevel: admins,
  getFirewall: admins,
  tryFirewall: admins,
  confirmFirewall: admins,
  disableFirewall: admins,
  listNamespaces: { role: "viewer", admits: anybody, shows: shown.own },
  setQuota: admins,
  removeNamespace: {
    ...changesService,
    admits: ({ params: { namespace } }, scope) => {
      scope.need(namespace);
      if (!scope.facts.state.quotas.has(namespace)) return;
      throw new Refusal(`Only an admin may remove ${namespace}, as its quota would go with it.`);
    },
  },
  listServices: listsServices,
  watchServices: listsServices,
  getService: { ...readsService, shows: shown.service },
  applyServices: {
    ...changesService,
    admits: ({ body }, scope) => {
      for (const spec of body.services) checkSpec(scope, spec);
      for (const { namespace } of body.remove ?? []) scope.need(namespace);
    },
  },
  removeServices: {
    ...changesService,
    admits: ({ body }, scope) => {
      for (const { namespace } of body.services) scope.need(namespace);
    },
  },
  removeService: changesService,
  scaleService: changesService,
  steerService: changesService,
  steerRollout: changesService,
  triggerJob: changesService,
  suspendSchedule: changesService,
  rollBackService: { ...changesService, admits: (request, scope) => checkRollback(scope, request) },
  promoteService: { ...changesService, admits: (request, scope) => checkPromotion(scope, request) },
  serviceHistory: {
    ...readsService,
    admits: (request, scope) => {
      inPath(request, scope);
      needValues(scope, request.query.values === "true");
    },
  },
  why: readsService,
  serviceNetwork: { ...readsService, shows: shown.network },
  // It makes a call, from the place of a task.
  reach: changesService,
  nameless: readsService,
  listRoutes: { role: "viewer", admits: inQuery, shows: shown.routes },
  whyUrl: { role: "viewer", admits: anybody, shows: shown.url },
  whyThen: { role: "viewer", admits: inQuery, shows: shown.past },
  whatIf: {
    role: "viewer",
    admits: ({ query, body }, scope) => {
      // That a service would not change tells what its values are.
      needValues(scope, query.values === "true" || body.services.length > 0);
      for (const spec of body.services) checkSpec(scope, spec);
      for (const { namespace } of [...body.scale, ...(body.load ?? [])]) scope.need(namespace);
    },
    shows: shown.plan,
  },
  listImages: { role: "viewer", admits: anybody, shows: shown.images },
  imageTransfers: {
    role: "viewer",
    admits: inQuery,
    shows: (transfers, scope) =>
      transfers.filter(
        ({ image }) =>
          scope.isWholeCluster ||
          scope.ownSpecs.some(({ template }) => imagesOf(template).has(image)),
      ),
  },
  isImageServed: { ...handsOver, admits: inQuery },
  offerImage: handsOver,
  loadImage: handsOver,
  // It moves a tag, which all namespaces share.
  pushImage: admins,
  pruneImages: admins,
  listVolumes: { role: "viewer", admits: anybody, shows: shown.volumes },
  getVolume: {
    role: "viewer",
    admits: (request, scope) => {
      if (!scope.mayUse({ kind: "volume", name: request.params.volume })) ownVolume(request, scope);
    },
    shows: shown.volumes,
  },
  removeVolume: { ...worksOnVolume, shows: whole },
  copyVolume: worksOnVolume,
  exportVolume: worksOnVolume,
  importVolume: worksOnVolume,
  listTasks: { role: "viewer", admits: inQuery, shows: shown.own },
  logs: {
    role: "viewer",
    admits: (request, scope) => {
      inQuery(request, scope);
      for (const object of listOf(request.query.object)) scope.need(object.split("/", 1)[0]);
    },
    // Its handler reads only those `within` the token's namespaces.
    shows: whole,
  },
  listEvents: listsEvents,
  watchEvents: listsEvents,
  // Their rows are chosen by `within`, in `live/reader.ts`; so is `attention` of the status.
  watch: { role: "viewer", admits: inQuery, shows: whole },
  listAttention: { role: "viewer", admits: inQuery, shows: whole },
  listFigures: { role: "viewer", admits: inQuery, shows: shown.figures },
  scraping: { role: "viewer", admits: wholeCluster, shows: whole },
  figureHistory: { role: "viewer", admits: ownFigures, shows: whole },
  listAudit: { role: "viewer", admits: inQuery, shows: shown.audit },
  listIntents: { role: "viewer", admits: anybody, shows: shown.intents },
  cancelIntent: { role: "deploy", admits: ownIntent, shows: whole },
  applyIntent: { role: "deploy", admits: ownIntent, shows: whole },
  createToken: admins,
  listTokens: admins,
  revokeToken: admins,
  listDeliveries: {
    ...changesService,
    shows: (view, scope) => ({
      ...view,
      volumes: view.volumes.filter(({ name }) => scope.mayUse({ kind: "volume", name })),
    }),
  },
  checkDelivery: {
    ...handsOver,
    admits: ({ body }, scope) => checkOwn(scope, { kind: "volume", name: body.volume }),
  },
  missingContent: handsOver,
  spreadContent: handsOver,
  listValues: { role: "viewer", admits: anybody, shows: shown.values },
  getValue: {
    role: "viewer",
    admits: ({ params }, scope) => {
      if (!scope.mayUse(params)) checkOwn(scope, params);
    },
    shows: shown.value,
  },
  putValue: { ...handsOver, admits: ({ params }, scope) => checkValue(scope, params) },
  removeValue: { ...handsOver, admits: ({ params }, scope) => checkValue(scope, params) },
  checkLogin: handsOver,
  backupValue: admins,
  listCertificates: {
    role: "viewer",
    admits: anybody,
    shows: (views, scope) => views.filter(({ host }) => shown.isOwnHost(host, scope)),
  },
  renewCertificate: {
    ...handsOver,
    admits: ({ body: { host } }, scope) => {
      if (!shown.isOwnHost(host.toLowerCase(), scope)) throw scope.refusal(`not for ${host}`);
    },
  },
  // It is made where there is none.
  localAuthority: handsOver,
  backupHttps: admins,
  restoreHttps: admins,
  // What `skein export` reads.
  backup: { role: "deploy", admits: anybody, shows: shown.backup },
  recovery: admins,
  recover: admins,
};

/** The ways in that are no routes of the contract. What is not named here is for admins. */
export const doors = {
  /** Into a task of its own: see `checkEntry`. */
  console: { role: "deploy", admits: anybody },
  putPiece: { role: "deploy", admits: anybody },
  // Whoever knows a digest would get the bytes.
  getPiece: admins,
  metrics: { role: "viewer", admits: wholeCluster },
} as const;

export type DoorName = keyof typeof doors;
