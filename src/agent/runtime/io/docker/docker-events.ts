// Follows the Docker event stream, reconnecting with backoff.

import { z } from "zod";
import { backoffMs, type Clock, type Logger, messageOf, taskId } from "../../../../lib/index.ts";
import { containerLabels, labelsOfNamed } from "../../container-labels.ts";
import type { MemoryAlarm } from "../../container-runtime.ts";
import type { DockerEngine } from "./docker-engine.ts";
import { readLines } from "./streams/docker-lines.ts";

const retryMinMs = 100;
const retryMaxMs = 10_000;
/** A new stream replays this much history, so that no event is lost while it connects. */
const overlapMs = 2_000;
/**
 * The subscribed events. Exec events are excluded because health checks cause them constantly, and
 * `create` because `start` follows it.
 */
const events = [
  ...["start", "die", "oom", "pause", "unpause", "rename", "destroy"],
  "health_status", // Sent when the result changes, not for every check.
];

const eventSchema = z.object({
  Action: z.string().default(""),
  timeNano: z.number().default(0),
  /** The attributes hold the container's name and labels. */
  Actor: z.object({ ID: z.string(), Attributes: z.record(z.string(), z.string()).nullish() }),
});

/** The callbacks of {@link followEvents}. */
export type EventListener = {
  /** Events may have been missed before this call. */
  onConnect(): void;
  onEvent(containerId: string, alarm?: MemoryAlarm): void;
  onDisconnect(): void;
};

/** Reports the events of matching containers, and connection changes, until `signal` aborts. */
export async function followEvents(
  engine: DockerEngine,
  options: {
    readonly labels: readonly string[];
    readonly listener: EventListener;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { labels, listener, clock, logger, signal } = options;
  let failures = 0;
  // A new stream replays events that the previous stream or daemon has already handled.
  let lastAlarmNanos = clock.now() * 1e6;
  while (!signal.aborted) {
    try {
      const stream = await engine.stream(
        "Cannot follow the engine's events",
        (abortSignal) =>
          engine.docker.getEvents({
            since: Math.floor((clock.now() - overlapMs) / 1000),
            filters: { type: ["container"], label: [...labels], event: events },
            abortSignal,
          }),
        { signal },
      );
      if (failures > 0) logger.info({}, "container engine reconnected");
      failures = 0;
      listener.onConnect();
      // The clock may have been set back in the meantime.
      const heardNanos = Math.min(lastAlarmNanos, (clock.now() + 1) * 1e6);
      for await (const line of readLines(stream)) {
        const { id, timeNano, alarm } = readEvent(line);
        const isAlarm = alarm !== undefined && timeNano > heardNanos;
        if (isAlarm) lastAlarmNanos = timeNano;
        listener.onEvent(id, isAlarm ? alarm : undefined);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (failures === 0)
        logger.warn({ reason: messageOf(error) }, "container engine disconnected");
    }
    listener.onDisconnect();
    const retryInMs = backoffMs(failures, { initialMs: retryMinMs, maxMs: retryMaxMs });
    failures += 1;
    await clock.sleep(retryInMs, { signal }).catch(() => undefined);
  }
}

/** Parses a line of the event stream. */
export function readEvent(line: string) {
  const { Action, Actor, timeNano } = eventSchema.parse(JSON.parse(line));
  return { id: Actor.ID, timeNano, alarm: Action === "oom" ? alarmOf(Actor) : undefined };
}

function alarmOf({
  ID,
  Attributes,
}: z.infer<typeof eventSchema>["Actor"]): MemoryAlarm | undefined {
  const labels = labelsOfNamed(Attributes?.["name"] ?? "", Attributes ?? {});
  const task = labels[containerLabels.taskId];
  return task === undefined ? undefined : { id: ID, taskId: taskId(task), labels };
}
