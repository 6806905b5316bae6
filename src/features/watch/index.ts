/**
 * The watch API behind the UIs: rows computed once for all subscribers, a backlog for resuming, and
 * per-subscriber filtering.
 */
export { WatchService } from "./watch-service.ts";
