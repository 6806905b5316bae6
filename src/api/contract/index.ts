/**
 * The HTTP contract: routes with their schemas, what they answer, how failures look, and
 * the typed client. Every tool uses it; there is no other way in. What answers is in `server.ts`,
 * and consoles are in `console.ts`, so that most commands load neither.
 */

export type { RouteResponse } from "./answers.ts";
export type { Action, Attention } from "./attention-views.ts";
export type { AuditRecord, AuditView } from "./audit-views.ts";
export type { Backup } from "./backup-views.ts";
export {
  consoleSubprotocol,
  type Door,
  keyHeader,
  keySubprotocol,
  proofText,
  sessionPath,
} from "./browser-session.ts";
export type { AppliedChanges, Change } from "./change-views.ts";
export type { CreatedToken, RecoveryView, StatusView, TokenView, Whoami } from "./cluster-views.ts";
export type { Handlers, RouteName, routes } from "./contract.ts";
export type { BundleFile, LogLevelsView } from "./debug-views.ts";
export type { CheckedDelivery, DeliveriesView, Obstacles } from "./delivery-views.ts";
export { consolePath, maxRequestBytes, metricsPaths, routeNames } from "./endpoints.ts";
export type { AskerView, EventsView, EventView, PastTaskView, PastView } from "./event-views.ts";
export type { FigureHistory, Figures, FiguresView } from "./figure-views.ts";
export type { FirewallView, OpenPort } from "./firewall-views.ts";
export type { ImageCopy, ImageTransfer } from "./image-views.ts";
export type { RouteView, UrlView } from "./ingress-views.ts";
export type { IntentView } from "./intent-views.ts";
export { lineMatcher, maxMatchLength } from "./log-match.ts";
export type { KeptVolume, NamespaceView, Removed } from "./namespace-views.ts";
export type { Target } from "./network-routes.ts";
export type { NetworkView, ReachView } from "./network-views.ts";
export type {
  DoctorLink,
  DoctorNode,
  DoctorView,
  Finding,
  NodeDetail,
  NodeView,
} from "./node-views.ts";
export type { PendingView, RevisionView, WhatIfView, WhyView } from "./planning-views.ts";
export { ApiError, type ProblemCode, problemFrom, problemOf } from "./problem.ts";
export type { JobView, RunView, ServiceView } from "./service-views.ts";
export type { LogEntry, TaskView } from "./task-views.ts";
export type { ValueView } from "./value-views.ts";
export type { VolumeList, VolumeStep, VolumeView } from "./volume-views.ts";
export type {
  LiveCluster,
  LiveIntent,
  LiveNode,
  LiveService,
  LiveTask,
  Topic,
  WatchDocument,
} from "./watch-views.ts";
