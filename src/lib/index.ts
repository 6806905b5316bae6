/**
 * The primitives that every layer uses: ids, errors, time, cancellation, randomness, cells,
 * controllers, logging and pluralization. The list is closed; see ARCHITECTURE.md.
 */
export {
  type Abortable,
  abortOnDispose,
  backoffMs,
  deadline,
  isTimeout,
  onAbort,
  raceAbort,
  withTimeout,
} from "./async.ts";
export {
  Cell,
  filterChanges,
  type ReadableCell,
  selectChanges,
  type Watchable,
  whenCell,
} from "./cell.ts";
export { type Clock, elapsedMs, isFarAhead, maxClockSkewMs } from "./clock.ts";
export { type Controller, startController } from "./controller.ts";
export {
  assert,
  assertNever,
  CodedError,
  codeOf,
  ignoreCodes,
  messageOf,
  toError,
} from "./errors.ts";
export {
  type NodeId,
  nodeId,
  type ServiceKey,
  serviceKey,
  splitServiceKey,
  type TaskId,
  taskId,
} from "./ids.ts";
export { type Logger, type LogLevel, logLevels, silentLogger } from "./logger.ts";
export { pluralize } from "./pluralize.ts";
export { type Random, randomBelow, randomName, seededRandom } from "./random.ts";
export { shellQuote, shellQuoteIfNeeded } from "./shell-quote.ts";
export { Wakeup } from "./wakeup.ts";
