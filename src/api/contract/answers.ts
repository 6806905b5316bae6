import { z } from "zod";
import type { RouteName } from "./endpoints.ts";

// A client loads what it checks its answer with, and no more: to make all schemas takes some 60 ms.
const backup = () => import("./backup-views.ts");
const change = () => import("./change-views.ts");
const cluster = () => import("./cluster-views.ts");
const debug = () => import("./debug-views.ts");
const event = () => import("./event-views.ts");
const image = () => import("./image-views.ts");
const intent = () => import("./intent-views.ts");
const namespace = () => import("./namespace-views.ts");
const ingress = () => import("./ingress-views.ts");
const network = () => import("./network-views.ts");
const node = () => import("./node-views.ts");
const planning = () => import("./planning-views.ts");
const service = () => import("./service-views.ts");
const task = () => import("./task-views.ts");
const certificate = () => import("./certificate-views.ts");
const value = () => import("./value-views.ts");
const volume = () => import("./volume-views.ts");

const decided = async () => (await change()).decidedSchema;
const applied = async () => (await change()).appliedSchema;
const volumes = async () => (await volume()).volumeListSchema;
const volumeStep = async () => (await volume()).volumeStepSchema;
const removed = async () => (await namespace()).removedSchema;

/**
 * What every route answers with. Times are RFC 3339 in UTC. Readers ignore fields that they do
 * not know, so that a newer daemon can say more; no field is ever renamed.
 */
export const answers = {
  status: async () => (await cluster()).statusViewSchema,
  openApi: async () => z.looseObject({ openapi: z.string() }),
  listNodes: async () => z.array((await node()).nodeViewSchema),
  getNode: async () => (await node()).nodeDetailSchema,
  removeNode: async () => (await cluster()).removedNodeSchema,
  setEligibility: async () => (await node()).nodeDetailSchema,
  labelNode: async () => (await node()).nodeDetailSchema,
  setMaxVoters: decided,
  nameCluster: decided,
  doctor: async () => (await node()).doctorViewSchema,
  debugBundle: async () => (await debug()).bundleFileSchema,
  listLogLevels: async () => z.array((await debug()).logLevelsViewSchema),
  setLogLevel: async () => z.array((await debug()).logLevelsViewSchema),
  listNamespaces: async () => z.array((await namespace()).namespaceViewSchema),
  setQuota: async () => (await namespace()).namespaceViewSchema,
  removeNamespace: removed,
  listServices: async () => z.array((await service()).serviceViewSchema),
  watchServices: async () => z.array((await service()).serviceViewSchema),
  applyServices: async () => (await change()).submittedSchema,
  removeServices: removed,
  getService: async () => (await service()).serviceViewSchema,
  removeService: removed,
  scaleService: applied,
  steerService: applied,
  steerRollout: decided,
  serviceHistory: async () => z.array((await planning()).revisionViewSchema),
  rollBackService: applied,
  promoteService: async () => (await change()).promotedSchema,
  triggerJob: async () => (await change()).triggeredSchema,
  suspendSchedule: decided,
  why: async () => (await planning()).whyViewSchema,
  serviceNetwork: async () => (await network()).networkViewSchema,
  reach: async () => (await network()).reachViewSchema,
  nameless: async () => z.array(z.string()),
  listRoutes: async () => z.array((await ingress()).routeViewSchema),
  whyUrl: async () => (await ingress()).urlViewSchema,
  whyThen: async () => (await event()).pastViewSchema,
  whatIf: async () => (await planning()).whatIfViewSchema,
  listImages: async () => (await image()).imageListSchema,
  imageTransfers: async () => z.array((await image()).imageTransferSchema),
  isImageServed: async () => z.object({ isServed: z.boolean() }),
  offerImage: async () => (await image()).offeredImageSchema,
  loadImage: async () => (await image()).loadedImageSchema,
  pushImage: async () => (await image()).pushedImageSchema,
  pruneImages: async () => (await image()).prunedImagesSchema,
  listVolumes: volumes,
  getVolume: volumes,
  removeVolume: async () => z.object({}),
  copyVolume: volumeStep,
  exportVolume: volumeStep,
  importVolume: volumeStep,
  listTasks: async () => z.array((await task()).taskViewSchema),
  logs: async () => (await task()).logEntrySchema,
  listEvents: async () => (await event()).eventsViewSchema,
  watchEvents: async () => (await event()).eventsViewSchema,
  listFigures: async () => (await import("./figure-views.ts")).figuresViewSchema,
  figureHistory: async () => (await import("./figure-views.ts")).figureHistorySchema,
  scraping: async () => (await import("./figure-views.ts")).scrapingSchema,
  watch: async () => (await import("./watch-views.ts")).watchDocumentSchema,
  listAttention: async () => z.array((await import("./attention-views.ts")).attentionSchema),
  listAudit: async () => (await import("./audit-views.ts")).auditViewSchema,
  listIntents: async () => z.array((await intent()).intentViewSchema),
  cancelIntent: async () => (await intent()).intentViewSchema,
  applyIntent: async () => (await intent()).appliedIntentSchema,
  createToken: async () => (await cluster()).createdTokenSchema,
  listTokens: async () => z.array((await cluster()).tokenViewSchema),
  revokeToken: decided,
  whoami: async () => (await cluster()).whoamiSchema,
  askUpgrade: async () => (await import("./questions.ts")).standingSchema,
  getFirewall: async () => (await import("./firewall-views.ts")).firewallViewSchema,
  tryFirewall: async () => (await import("./firewall-views.ts")).firewallViewSchema,
  confirmFirewall: async () => (await import("./firewall-views.ts")).firewallViewSchema,
  disableFirewall: async () => (await import("./firewall-views.ts")).firewallViewSchema,
  listDeliveries: async () => (await import("./delivery-views.ts")).deliveriesViewSchema,
  checkDelivery: async () => (await import("./delivery-views.ts")).checkedDeliverySchema,
  missingContent: async () => z.array(z.string()),
  spreadContent: async () => z.object({}),
  listValues: async () => z.array((await value()).valueViewSchema),
  getValue: async () => (await value()).valueViewSchema,
  putValue: async () => (await value()).storedValueSchema,
  removeValue: decided,
  checkLogin: async () => (await value()).loginCheckSchema,
  backupValue: async () => (await value()).envelopeSchema,
  listCertificates: async () => z.array((await certificate()).certificateViewSchema),
  renewCertificate: decided,
  localAuthority: async () => z.object({ rootPem: z.string(), fingerprint: z.string() }),
  backupHttps: async () => (await certificate()).httpsBackupSchema,
  restoreHttps: async () => z.object({ hasOtherAuthority: z.boolean() }),
  backup: async () => (await backup()).backupSchema,
  recovery: async () => (await cluster()).recoveryViewSchema,
  recover: decided,
} as const satisfies Readonly<Record<RouteName, () => Promise<z.ZodType>>>;

/** What one route answers with; of a stream, each document. */
export type RouteResponse<Name extends RouteName> = z.infer<
  Awaited<ReturnType<(typeof answers)[Name]>>
>;
