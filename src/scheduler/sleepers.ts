import { rolloutOf, type Service } from "../model/state/index.ts";
import { isUpToDate } from "./facts.ts";

/** For an image to be fetched and a first check to fail. */
const firstStartMs = 300_000;

/** Whether its present revision has served before it fell asleep. */
export function hasSlept(service: Service): boolean {
  const slept = service.scaling?.slept;
  return slept !== undefined && isUpToDate(service, slept.revision);
}

/** Whether an update has woken it lately: then no old task shows that there is a way back. */
export function isUpdatedInSleep(service: Service, nowMs: number): boolean {
  const { scaling, revisions } = service;
  if (scaling?.slept === undefined || hasSlept(service)) return false;
  const { index, atMs = 0 } = revisions?.at(-1) ?? {};
  return index === scaling.index && nowMs < atMs + firstStartMs + rolloutOf(service).monitorMs;
}
