import type { RouteName } from "../../../src/api/contract/routes.ts";
import type { RouteRequest } from "../../../src/api/server/handler.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";

/** The objects that exist in one namespace. */
export type NamespaceFixture = {
  readonly namespace: string;
  /** The name of a running service, and of its route, volume, config and secret. */
  readonly name: string;
  readonly spec: ServiceSpec;
  readonly host: string;
};

type PartialRequest<Name extends RouteName> = {
  readonly [Part in "params" | "query" | "body"]?: Partial<RouteRequest<Name>[Part]>;
};

/**
 * The minimum role of a route, restated here to catch mistakes in the handlers, with requests that
 * are harmless if allowed. `scoped` is sent for the token's own namespace and for another.
 * `unscoped` names no namespace. Admin routes, and those for anyone, get a malformed request.
 */
export type RouteCase<Name extends RouteName> =
  | "admin"
  | "anyone"
  | {
      readonly role: "viewer" | "deploy";
      readonly scoped?: (fixture: NamespaceFixture) => PartialRequest<Name>;
      readonly unscoped?: PartialRequest<Name>;
      /** Namespace-scoped tokens are refused. */
      readonly isClusterWide?: true;
    };

const service = ({ namespace, name }: NamespaceFixture) => ({ params: { namespace, name } });
const missing = ({ namespace }: NamespaceFixture) => ({ params: { namespace, name: "nothing" } });
const selected = ({ namespace }: NamespaceFixture) => ({ query: { namespace } });
const source = ({ namespace }: NamespaceFixture) => ({ params: { namespace } });
const noVolume = ({ namespace }: NamespaceFixture) => ({
  params: { volume: `${namespace}_nothing` },
});
const noSnapshot = (fixture: NamespaceFixture) => ({
  params: { ...noVolume(fixture).params, snapshot: "1-1" },
});
const secret = ({ namespace, name }: NamespaceFixture) =>
  ({ kind: "secret", name: `${namespace}_${name}` }) as const;

const list = { role: "viewer", unscoped: {} } as const;
const selection = { role: "viewer", unscoped: {}, scoped: selected } as const;
const serviceRead = { role: "viewer", scoped: service } as const;
const digest = `sha256:${"0".repeat(64)}`;
const built = `nothing@content:${"0".repeat(64)}`;
const blob = { digest, size: 1 };

export const routeCases: { readonly [Name in RouteName]: RouteCase<Name> } = {
  whoami: list,
  apiEndpoints: list,
  openApi: list,
  status: list,
  listNodes: list,
  getNode: { role: "viewer", unscoped: { params: { node: "n1" } } },
  removeNode: "admin",
  setEligibility: "admin",
  labelNode: "admin",
  getRebootStatus: "admin",
  planReboot: "admin",
  rebootNode: "admin",
  getNodeHook: "admin",
  setNodeHook: "admin",
  removeNodeHook: "admin",
  listSettings: "admin",
  changeSettings: "admin",
  getPublicAddress: "admin",
  setPublicAddress: "admin",
  removePublicAddress: "admin",
  listRouteClasses: "admin",
  setRouteClass: "admin",
  removeRouteClass: "admin",
  planRebalance: "admin",
  beginMove: "admin",
  awaitMove: "admin",
  askUpgrade: "admin",
  listOldProxies: "admin",
  closeOldProxies: "admin",
  setMaxVoters: "admin",
  getKeyRotation: "admin",
  startKeyRotation: "admin",
  consentToLockout: "admin",
  getLimits: { ...list, role: "deploy" },
  setLimits: "admin",
  nameCluster: "admin",
  doctor: { ...list, isClusterWide: true },
  getFirewall: "admin",
  tryFirewall: "admin",
  confirmFirewall: "admin",
  disableFirewall: "admin",
  listNamespaces: list,
  listOwners: selection,
  setOwners: "admin",
  releaseOwner: { role: "deploy", scoped: (fixture) => ({ body: secret(fixture) }) },
  listPolicies: "admin",
  setPolicy: "admin",
  removePolicy: "admin",
  listPolicyViolations: "admin",
  listReleases: { role: "viewer", scoped: ({ namespace }) => ({ params: { namespace } }) },
  rollBackProject: {
    role: "deploy",
    scoped: ({ namespace }) => ({ params: { namespace }, body: { to: 999 } }),
  },
  promoteProject: {
    role: "deploy",
    scoped: ({ namespace }) => ({ params: { namespace }, body: { to: `${namespace}-empty` } }),
  },
  setQuota: "admin",
  removeNamespace: {
    role: "deploy",
    scoped: ({ namespace }) => ({ params: { namespace: `${namespace}-empty` } }),
  },
  listServices: selection,
  watchServices: selection,
  applyServices: {
    role: "deploy",
    scoped: ({ spec }) => ({ body: { services: [spec], dryRun: true } }),
  },
  removeServices: {
    role: "deploy",
    scoped: (fixture) => ({ body: { services: [missing(fixture).params] } }),
  },
  getService: serviceRead,
  removeService: { role: "deploy", scoped: missing },
  scaleService: {
    role: "deploy",
    scoped: (fixture) => ({ ...service(fixture), body: { replicas: 1 } }),
  },
  steerService: {
    role: "deploy",
    scoped: (fixture) => ({ ...service(fixture), body: { action: "start" } }),
  },
  steerRollout: {
    role: "deploy",
    scoped: (fixture) => ({ ...missing(fixture), body: { action: "resume" } }),
  },
  serviceHistory: serviceRead,
  rollBackService: {
    role: "deploy",
    scoped: (fixture) => ({ ...service(fixture), body: { revision: 99 } }),
  },
  promoteService: {
    role: "deploy",
    scoped: (fixture) => ({ ...missing(fixture), body: { to: `${fixture.namespace}-empty` } }),
  },
  triggerJob: { role: "deploy", scoped: (fixture) => ({ ...service(fixture), body: {} }) },
  cancelJob: { role: "deploy", scoped: (fixture) => ({ ...service(fixture), body: {} }) },
  suspendSchedule: {
    role: "deploy",
    scoped: (fixture) => ({ ...service(fixture), body: { isSuspended: true } }),
  },
  why: serviceRead,
  serviceNetwork: serviceRead,
  reach: {
    role: "deploy",
    scoped: (fixture) => ({ ...missing(fixture), body: { host: fixture.name } }),
  },
  blockedPorts: { role: "viewer", scoped: ({ namespace }) => ({ params: { namespace } }) },
  nameless: { role: "viewer", scoped: ({ namespace }) => ({ params: { namespace } }) },
  listRoutes: selection,
  whyUrl: { role: "viewer", unscoped: { query: { url: "http://web.localhost/" } } },
  whyThen: {
    role: "viewer",
    unscoped: { query: { object: "cluster", at: "2100-01-01T00:00:00Z" } },
    scoped: ({ namespace, name }) => ({
      query: { namespace, object: name, at: "2100-01-01T00:00:00Z" },
    }),
  },
  whatIf: {
    role: "viewer",
    unscoped: { body: { kill: ["n1"] } },
    scoped: (fixture) => ({ body: { scale: [{ ...service(fixture).params, replicas: 3 }] } }),
  },
  listImages: list,
  imageTransfers: selection,
  // Its registry is on loopback, where nothing listens.
  isImageServed: {
    role: "deploy",
    scoped: ({ namespace }) => ({ query: { namespace, image: "127.0.0.1:1/web" } }),
  },
  compareBuild: {
    role: "deploy",
    scoped: ({ namespace }) => ({ body: { namespace, image: built, ageMs: 0, dryRun: true } }),
  },
  offerImage: {
    role: "deploy",
    unscoped: { body: { image: built, platform: "none/none", isBuilt: true } },
  },
  loadImage: { role: "deploy", unscoped: { body: { image: built } } },
  pushImage: "admin",
  pruneImages: "admin",
  listStorage: list,
  resetStorage: {
    role: "deploy",
    scoped: ({ namespace }) => ({ body: { name: `${namespace}_nothing` } }),
  },
  unprotectStorage: {
    role: "deploy",
    scoped: ({ namespace }) => ({ body: { name: `${namespace}_nothing` } }),
  },
  adoptStorage: {
    role: "deploy",
    scoped: ({ namespace }) => ({ body: { name: `${namespace}/nothing`, node: "n9" } }),
  },
  listVolumes: list,
  getVolume: { role: "viewer", scoped: noVolume },
  removeVolume: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), query: { node: "n9" } }),
  },
  copyVolume: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { to: "n9" } }),
  },
  exportVolume: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { node: "n9" } }),
  },
  listVolumeBackups: { role: "deploy", scoped: (fixture) => ({ ...noVolume(fixture), body: {} }) },
  backupVolume: { role: "deploy", scoped: (fixture) => ({ ...noVolume(fixture), body: {} }) },
  restoreVolumeBackup: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: {} }),
  },
  beginRestore: { role: "deploy", scoped: (fixture) => ({ ...noVolume(fixture), body: {} }) },
  advanceRestore: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { attempt: 1 } }),
  },
  runRestoreStep: {
    role: "deploy",
    scoped: (fixture) => ({
      ...noVolume(fixture),
      body: { attempt: 1, step: "probe", position: 0 },
    }),
  },
  removeReplacedData: {
    role: "deploy",
    scoped: (fixture) => ({ params: { ...noVolume(fixture).params, id: "1" } }),
  },
  importVolume: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { node: "n9", pieces: [] } }),
  },
  listProtectedVolumes: list,
  moveVolume: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { to: "n9" } }),
  },
  unpoolVolume: { role: "deploy", scoped: (fixture) => ({ ...noVolume(fixture), body: {} }) },
  failOverVolume: { role: "deploy", scoped: (fixture) => ({ ...noVolume(fixture), body: {} }) },
  restoreVolume: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { snapshot: "1-1" } }),
  },
  abortVolumeOperation: {
    role: "deploy",
    scoped: (fixture) => ({ ...noVolume(fixture), body: { operation: 1 } }),
  },
  listSnapshots: { role: "viewer", scoped: noVolume },
  takeSnapshot: { role: "deploy", scoped: noVolume },
  removeSnapshot: { role: "deploy", scoped: noSnapshot },
  copySnapshot: {
    role: "deploy",
    scoped: (fixture) => ({
      ...noSnapshot(fixture),
      body: { volume: `${fixture.namespace}_new`, node: "n9" },
    }),
  },
  listTasks: selection,
  accessLogs: {
    ...list,
    scoped: ({ namespace, name }) => ({ query: { object: `${namespace}/${name}` } }),
  },
  logs: {
    ...list,
    scoped: ({ namespace, name }) => ({ query: { object: `${namespace}/${name}` } }),
  },
  listEvents: selection,
  watchEvents: selection,
  listFigures: selection,
  scraping: { ...list, isClusterWide: true },
  figureHistory: {
    role: "viewer",
    scoped: ({ namespace, name }) => ({ query: { object: `service/${namespace}/${name}` } }),
  },
  watch: selection,
  listAttention: selection,
  listAudit: selection,
  listIntents: list,
  cancelIntent: { role: "deploy", unscoped: { params: { number: 99 } } },
  applyIntent: { role: "deploy", unscoped: { params: { number: 99 }, body: {} } },
  debugBundle: "admin",
  listLogLevels: "admin",
  setLogLevel: "admin",
  createToken: "admin",
  listTokens: "admin",
  revokeToken: "admin",
  listTrustRules: "admin",
  setTrustRule: "admin",
  removeTrustRule: "admin",
  listProviders: "anyone",
  exchangeToken: "anyone",
  listDeliveries: { role: "deploy", scoped: ({ namespace }) => ({ params: { namespace } }) },
  planTakeover: {
    role: "deploy",
    scoped: ({ namespace }) => ({
      params: { namespace },
      body: { services: [], paths: [], isFromCompose: false },
    }),
  },
  takeOver: "admin",
  checkDelivery: {
    role: "deploy",
    scoped: (fixture) => ({
      body: { ...noVolume(fixture).params, within: "", listing: blob, overwrite: false },
    }),
  },
  missingContent: { role: "deploy", unscoped: { body: { digests: [digest] } } },
  spreadContent: { role: "deploy", unscoped: { body: { pieces: [] } } },
  listSources: list,
  getSource: { role: "viewer", scoped: source },
  putSource: "admin",
  removeSource: "admin",
  syncSource: { role: "deploy", scoped: source },
  suspendSource: {
    role: "deploy",
    scoped: (fixture) => ({ ...source(fixture), body: { isSuspended: true } }),
  },
  diffSource: { role: "deploy", scoped: source },
  getAgeRecipient: { role: "deploy", unscoped: {}, scoped: selected },
  rotateAgeKey: "admin",
  retireAgeKeys: "admin",
  listValues: list,
  getValue: { role: "viewer", scoped: (fixture) => ({ params: secret(fixture) }) },
  putValue: {
    role: "deploy",
    scoped: (fixture) => ({ params: secret(fixture), body: { data: "", dryRun: true } }),
  },
  // The secret is in use, so it is not removed.
  removeValue: { role: "deploy", scoped: (fixture) => ({ params: secret(fixture) }) },
  checkLogin: { role: "deploy", unscoped: { body: {} } },
  getNotifications: "admin",
  putReceiver: "admin",
  removeReceiver: "admin",
  testReceiver: "admin",
  putHeartbeat: "admin",
  removeHeartbeat: "admin",
  backupValue: "admin",
  listCertificates: list,
  renewCertificate: { role: "deploy", scoped: ({ host }) => ({ body: { host } }) },
  rotateLocalAuthority: "admin",
  rotateAccountKey: "admin",
  localAuthority: { role: "deploy", unscoped: { body: {} } },
  backupHttps: "admin",
  restoreHttps: "admin",
  backup: { role: "deploy", unscoped: {} },
  getClusterBackup: "admin",
  updateClusterBackup: "admin",
  backupAllData: "admin",
  inspectData: "admin",
  checkBackupSupport: "admin",
  restoreStorage: "admin",
  backupAutomations: "admin",
  restoreAutomation: "admin",
  backupObjects: "admin",
  restoreObjects: "admin",
  storageWarnings: { role: "deploy", scoped: ({ namespace }) => ({ params: { namespace } }) },
  recovery: "admin",
  recover: "admin",
  prepareShutdown: "admin",
};
