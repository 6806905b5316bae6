/**
 * The model that the dashboard and the terminal UI share: routes, labels, shortcuts and live state.
 * It also runs in browsers, so it imports only types from the API.
 */

export { mergedFindings, needsOf } from "./causes.ts";
export {
  asRemedied,
  type Change,
  changeKinds,
  changesOfMachine,
  changesOfService,
  changesOfWaiting,
  mayChange,
  meaningOf,
  mostReplicas,
} from "./changes.ts";
export { filterOf, searched } from "./filter.ts";
export { followLogs, type LogsBreak, type LogsPort } from "./follow-logs.ts";
export {
  ageText,
  coresText,
  cpuText,
  cpuUseText,
  imageText,
  latencyText,
  msOf,
  percentText,
  rateText,
  shortImage,
  sizeText,
  throughputText,
  unknown,
} from "./formats.ts";
export { type Destination, destinations, namespacesOf } from "./go-to.ts";
export { bindings, type Verb, verbOf, verbs } from "./keys.ts";
export { type Condition, type Link, Live, type WatchPort } from "./live.ts";
export { type LogLine, LogLines } from "./log-lines.ts";
export { Mirror, newestFirst } from "./mirror.ts";
export { type NamespaceRow, namespaceRows } from "./namespaces.ts";
export { logObject, objectName, paramsOf, serviceOf, taskObject } from "./objects.ts";
export { crumbsOf, type Place, placeOfObject, placeOfTask, taskAt } from "./places.ts";
export {
  FigureIndex,
  failedShare,
  figuresEveryMs,
  type Polled,
  poll,
  pollFigures,
} from "./polling.ts";
export { type Question, questionOf } from "./questions.ts";
export { keepTrying, type Lasting } from "./retry.ts";
export { byName, SortedRows } from "./sorted-rows.ts";
export {
  clusterName,
  firstService,
  isMachineTroubled,
  isServiceTroubled,
  isTaskTroubled,
  linkText,
  type Mark,
  machineState,
  marks,
  marksOf,
  mostMarks,
  namesText,
  type Phrase,
  serviceState,
  shownState,
  type TaskState,
  type Tone,
  taskState,
  tasksText,
  titleOf,
  totalsOf,
  troubleFirst,
  unplacedText,
} from "./words.ts";
