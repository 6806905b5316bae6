import type { RouteName } from "../../../src/api/contract/routes.ts";
import type { RouteRequest } from "../../../src/api/server/handler.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";

/** The objects that exist in one namespace. */
export type Place = {
  readonly namespace: string;
  /** The name of a running service, and of its route, volume, config and secret. */
  readonly name: string;
  readonly spec: ServiceSpec;
  readonly host: string;
};

type Wanted<Name extends RouteName> = {
  readonly [Part in "params" | "query" | "body"]?: Partial<RouteRequest<Name>[Part]>;
};

/**
 * The minimum role of a route, restated here to catch mistakes in the handlers, with requests that
 * are harmless if allowed. `scoped` is sent for the token's own namespace and for another.
 * `unscoped` names no namespace. Admin routes get a malformed request.
 */
export type Trial<Name extends RouteName> =
  | "admin"
  | {
      readonly role: "viewer" | "deploy";
      readonly about?: (place: Place) => Wanted<Name>;
      readonly general?: Wanted<Name>;
      /** Namespace-scoped tokens are refused. */
      readonly isOfWholeCluster?: true;
    };

const service = ({ namespace, name }: Place) => ({ params: { namespace, name } });
const missing = ({ namespace }: Place) => ({ params: { namespace, name: "nothing" } });
const selected = ({ namespace }: Place) => ({ query: { namespace } });
const noVolume = ({ namespace }: Place) => ({ params: { volume: `${namespace}_nothing` } });
const secret = ({ namespace, name }: Place) =>
  ({ kind: "secret", name: `${namespace}_${name}` }) as const;

const list = { role: "viewer", general: {} } as const;
const selection = { role: "viewer", general: {}, about: selected } as const;
const look = { role: "viewer", about: service } as const;
const digest = `sha256:${"0".repeat(64)}`;
const built = `nothing@content:${"0".repeat(64)}`;
const piece = { digest, size: 1 };

export const trials: { readonly [Name in RouteName]: Trial<Name> } = {
  whoami: list,
  openApi: list,
  status: list,
  listNodes: list,
  getNode: { role: "viewer", general: { params: { node: "n1" } } },
  removeNode: "admin",
  setEligibility: "admin",
  labelNode: "admin",
  askUpgrade: "admin",
  setMaxVoters: "admin",
  nameCluster: "admin",
  doctor: { ...list, isOfWholeCluster: true },
  getFirewall: "admin",
  tryFirewall: "admin",
  confirmFirewall: "admin",
  disableFirewall: "admin",
  listNamespaces: list,
  listOwners: selection,
  setOwners: "admin",
  releaseOwner: { role: "deploy", about: (place) => ({ body: secret(place) }) },
  setQuota: "admin",
  removeNamespace: {
    role: "deploy",
    about: ({ namespace }) => ({ params: { namespace: `${namespace}-empty` } }),
  },
  listServices: selection,
  watchServices: selection,
  applyServices: {
    role: "deploy",
    about: ({ spec }) => ({ body: { services: [spec], dryRun: true } }),
  },
  removeServices: {
    role: "deploy",
    about: (place) => ({ body: { services: [missing(place).params] } }),
  },
  getService: look,
  removeService: { role: "deploy", about: missing },
  scaleService: {
    role: "deploy",
    about: (place) => ({ ...service(place), body: { replicas: 1 } }),
  },
  steerService: {
    role: "deploy",
    about: (place) => ({ ...service(place), body: { action: "start" } }),
  },
  steerRollout: {
    role: "deploy",
    about: (place) => ({ ...missing(place), body: { action: "resume" } }),
  },
  serviceHistory: look,
  rollBackService: {
    role: "deploy",
    about: (place) => ({ ...service(place), body: { revision: 99 } }),
  },
  promoteService: {
    role: "deploy",
    about: (place) => ({ ...missing(place), body: { to: `${place.namespace}-empty` } }),
  },
  triggerJob: { role: "deploy", about: (place) => ({ ...service(place), body: {} }) },
  suspendSchedule: {
    role: "deploy",
    about: (place) => ({ ...service(place), body: { isSuspended: true } }),
  },
  why: look,
  serviceNetwork: look,
  reach: { role: "deploy", about: (place) => ({ ...missing(place), body: { host: place.name } }) },
  nameless: { role: "viewer", about: ({ namespace }) => ({ params: { namespace } }) },
  listRoutes: selection,
  whyUrl: { role: "viewer", general: { query: { url: "http://web.localhost/" } } },
  whyThen: {
    role: "viewer",
    general: { query: { object: "cluster", at: "2100-01-01T00:00:00Z" } },
    about: ({ namespace, name }) => ({
      query: { namespace, object: name, at: "2100-01-01T00:00:00Z" },
    }),
  },
  whatIf: {
    role: "viewer",
    general: { body: { kill: ["n1"] } },
    about: (place) => ({ body: { scale: [{ ...service(place).params, replicas: 3 }] } }),
  },
  listImages: list,
  imageTransfers: selection,
  // Its registry is on loopback, where nothing listens.
  isImageServed: {
    role: "deploy",
    about: ({ namespace }) => ({ query: { namespace, image: "127.0.0.1:1/web" } }),
  },
  offerImage: {
    role: "deploy",
    general: { body: { image: built, platform: "none/none", isBuilt: true } },
  },
  loadImage: { role: "deploy", general: { body: { image: built } } },
  pushImage: "admin",
  pruneImages: "admin",
  listStorage: list,
  resetStorage: {
    role: "deploy",
    about: ({ namespace }) => ({ body: { name: `${namespace}_nothing` } }),
  },
  adoptStorage: {
    role: "deploy",
    about: ({ namespace }) => ({ body: { name: `${namespace}/nothing`, node: "n9" } }),
  },
  listVolumes: list,
  getVolume: { role: "viewer", about: noVolume },
  removeVolume: {
    role: "deploy",
    about: (place) => ({ ...noVolume(place), query: { node: "n9" } }),
  },
  copyVolume: { role: "deploy", about: (place) => ({ ...noVolume(place), body: { to: "n9" } }) },
  exportVolume: {
    role: "deploy",
    about: (place) => ({ ...noVolume(place), body: { node: "n9" } }),
  },
  importVolume: {
    role: "deploy",
    about: (place) => ({ ...noVolume(place), body: { node: "n9", pieces: [] } }),
  },
  listTasks: selection,
  logs: {
    ...list,
    about: ({ namespace, name }) => ({ query: { object: `${namespace}/${name}` } }),
  },
  listEvents: selection,
  watchEvents: selection,
  listFigures: selection,
  scraping: { ...list, isOfWholeCluster: true },
  figureHistory: {
    role: "viewer",
    about: ({ namespace, name }) => ({ query: { object: `service/${namespace}/${name}` } }),
  },
  watch: selection,
  listAttention: selection,
  listAudit: selection,
  listIntents: list,
  cancelIntent: { role: "deploy", general: { params: { number: 99 } } },
  applyIntent: { role: "deploy", general: { params: { number: 99 }, body: {} } },
  debugBundle: "admin",
  listLogLevels: "admin",
  setLogLevel: "admin",
  createToken: "admin",
  listTokens: "admin",
  revokeToken: "admin",
  listDeliveries: { role: "deploy", about: ({ namespace }) => ({ params: { namespace } }) },
  planTakeover: {
    role: "deploy",
    about: ({ namespace }) => ({
      params: { namespace },
      body: { services: [], paths: [], isFromCompose: false },
    }),
  },
  takeOver: "admin",
  checkDelivery: {
    role: "deploy",
    about: (place) => ({
      body: { ...noVolume(place).params, within: "", listing: piece, overwrite: false },
    }),
  },
  missingContent: { role: "deploy", general: { body: { digests: [digest] } } },
  spreadContent: { role: "deploy", general: { body: { pieces: [] } } },
  listValues: list,
  getValue: { role: "viewer", about: (place) => ({ params: secret(place) }) },
  putValue: {
    role: "deploy",
    about: (place) => ({ params: secret(place), body: { data: "", dryRun: true } }),
  },
  // The secret is in use, so it is not removed.
  removeValue: { role: "deploy", about: (place) => ({ params: secret(place) }) },
  checkLogin: { role: "deploy", general: { body: {} } },
  backupValue: "admin",
  listCertificates: list,
  renewCertificate: { role: "deploy", about: ({ host }) => ({ body: { host } }) },
  localAuthority: { role: "deploy", general: { body: {} } },
  backupHttps: "admin",
  restoreHttps: "admin",
  backup: { role: "deploy", general: {} },
  restoreStorage: "admin",
  storageWarnings: { role: "deploy", about: ({ namespace }) => ({ params: { namespace } }) },
  recovery: "admin",
  recover: "admin",
};
