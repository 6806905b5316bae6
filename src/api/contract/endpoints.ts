/** No request body may be larger: a manifest of a thousand services stays far below. */
export const maxRequestBytes = 4 * 1024 * 1024;

/**
 * Where each route of the API answers. Apart from the schemas of `contract.ts`, so that a command
 * has sent its request before it makes any, which takes a quarter of its time for all of them.
 */
const endpoints = {
  status: "GET /v1/status",
  listNodes: "GET /v1/nodes",
  getNode: "GET /v1/nodes/:node",
  removeNode: "DELETE /v1/nodes/:node",
  setEligibility: "POST /v1/nodes/:node/eligibility",
  labelNode: "POST /v1/nodes/:node/labels",
  askUpgrade: "POST /v1/nodes/:node/upgrade",
  setMaxVoters: "POST /v1/voters",
  nameCluster: "POST /v1/name",
  doctor: "POST /v1/doctor",
  debugBundle: "GET /v1/debug/bundle",
  listLogLevels: "GET /v1/debug/log-levels",
  setLogLevel: "POST /v1/debug/log-levels",
  getFirewall: "GET /v1/firewall",
  tryFirewall: "POST /v1/firewall",
  confirmFirewall: "POST /v1/firewall/confirmation",
  disableFirewall: "DELETE /v1/firewall",
  listNamespaces: "GET /v1/namespaces",
  setQuota: "POST /v1/namespaces/:namespace/quota",
  removeNamespace: "DELETE /v1/namespaces/:namespace",
  listServices: "GET /v1/services",
  watchServices: "GET /v1/watch/services",
  applyServices: "POST /v1/services",
  removeServices: "POST /v1/services/remove",
  getService: "GET /v1/services/:namespace/:name",
  removeService: "DELETE /v1/services/:namespace/:name",
  scaleService: "POST /v1/services/:namespace/:name/scale",
  steerService: "POST /v1/services/:namespace/:name/actions",
  steerRollout: "POST /v1/services/:namespace/:name/rollout",
  serviceHistory: "GET /v1/services/:namespace/:name/history",
  rollBackService: "POST /v1/services/:namespace/:name/rollback",
  promoteService: "POST /v1/services/:namespace/:name/promotion",
  triggerJob: "POST /v1/services/:namespace/:name/runs",
  suspendSchedule: "POST /v1/services/:namespace/:name/suspend",
  why: "GET /v1/services/:namespace/:name/why",
  serviceNetwork: "GET /v1/services/:namespace/:name/network",
  reach: "POST /v1/services/:namespace/:name/reach",
  nameless: "GET /v1/namespaces/:namespace/nameless",
  listRoutes: "GET /v1/routes",
  whyUrl: "GET /v1/why-url",
  whyThen: "GET /v1/why-then",
  whatIf: "POST /v1/plan",
  listImages: "GET /v1/images",
  imageTransfers: "GET /v1/images/transfers",
  isImageServed: "GET /v1/images/served",
  offerImage: "POST /v1/images/offer",
  loadImage: "POST /v1/images/load",
  pushImage: "POST /v1/images/push",
  pruneImages: "POST /v1/images/prune",
  listVolumes: "GET /v1/volumes",
  getVolume: "GET /v1/volumes/:volume",
  removeVolume: "DELETE /v1/volumes/:volume",
  copyVolume: "POST /v1/volumes/:volume/copy",
  exportVolume: "POST /v1/volumes/:volume/export",
  importVolume: "POST /v1/volumes/:volume/import",
  listTasks: "GET /v1/tasks",
  logs: "GET /v1/logs",
  listEvents: "GET /v1/events",
  watchEvents: "GET /v1/watch/events",
  listFigures: "GET /v1/figures",
  figureHistory: "GET /v1/figures/history",
  scraping: "GET /v1/scraping",
  watch: "GET /v1/watch",
  listAttention: "GET /v1/attention",
  listAudit: "GET /v1/audit",
  listIntents: "GET /v1/intents",
  cancelIntent: "DELETE /v1/intents/:number",
  applyIntent: "POST /v1/intents/:number/apply",
  createToken: "POST /v1/tokens",
  listTokens: "GET /v1/tokens",
  revokeToken: "DELETE /v1/tokens/:id",
  openApi: "GET /v1/openapi.json",
  whoami: "GET /v1/whoami",
  listDeliveries: "GET /v1/namespaces/:namespace/deliveries",
  checkDelivery: "POST /v1/deliveries/check",
  missingContent: "POST /v1/content/missing",
  spreadContent: "POST /v1/content/spread",
  listValues: "GET /v1/values",
  getValue: "GET /v1/values/:kind/:name",
  putValue: "POST /v1/values/:kind/:name",
  removeValue: "DELETE /v1/values/:kind/:name",
  checkLogin: "POST /v1/login-checks",
  backupValue: "POST /v1/values/:kind/:name/backup",
  listCertificates: "GET /v1/certificates",
  renewCertificate: "POST /v1/certificates/renew",
  localAuthority: "POST /v1/certificates/authority",
  backupHttps: "POST /v1/certificates/backup",
  restoreHttps: "POST /v1/certificates/restore",
  backup: "GET /v1/backup",
  recovery: "GET /v1/recovery",
  recover: "POST /v1/recovery",
} as const;

export type RouteName = keyof typeof endpoints;

/** Those that are no `GET`: they may change something. */
export type PostedRouteName = {
  [Name in RouteName]: (typeof endpoints)[Name] extends `GET ${string}` ? never : Name;
}[RouteName];

/** Method and path; `:name` in a path stands for a parameter of the request. */
export function endpointOf(name: RouteName): { readonly method: string; readonly path: string } {
  const [method = "", path = ""] = endpoints[name].split(" ");
  return { method, path };
}

export const routeNames: readonly RouteName[] = Object.keys(endpoints) as RouteName[];

/** `PUT` and `GET` of `/DIGEST?size=BYTES` below it carry the bytes of a piece. */
export const piecesPath = "/v1/content/pieces";

/** For Prometheus: the metrics of the machine that is asked, and where all machines are. */
export const metricsPaths = { own: "/metrics", targets: "/metrics/targets" } as const;

/** Where a console begins: a request that asks for an `Upgrade` to this protocol. */
export const consolePath = "/v1/console";
export const consoleProtocol = "skein-console/1";
/** The most that any frame of a console has: of a request with many arguments. */
export const maxConsoleFrameBytes = 256 * 1024;

/** With the value `viewer`, a request does without all rights above that role. */
export const roleHeader = "skein-role";
