// Repeats the requests that a daemon refuses with `429` and `Retry-After`. It has not processed
// them, so that is safe for writes too.

import type { Abortable, Clock } from "../../lib/index.ts";
import { problemStatus, RateLimitError } from "../contract/problem.ts";
import type { ApiTransport } from "./client.ts";

/** The total wait for one request. After that, the user gets the refusal with its remedy. */
const maxWaitSeconds = 30;

type Sleeper = Pick<Clock, "sleep">;

/** Reads the header of a daemon, which always gives seconds. */
export function parseRetrySeconds(header: string | null | undefined): number | undefined {
  return /^\d+$/.test(header ?? "") ? Math.max(1, Number(header)) : undefined;
}

export function withRetries(transport: ApiTransport, clock: Sleeper): ApiTransport {
  const open = transport.openExecStream?.bind(transport);
  return {
    ...transport,
    send: (request) => sendWithRetries(transport, request, clock),
    ...(open && { openExecStream: (options: Abortable) => openWithRetries(open, options, clock) }),
  };
}

async function sendWithRetries(
  transport: ApiTransport,
  request: Parameters<ApiTransport["send"]>[0],
  clock: Sleeper,
) {
  const isRepeatable = typeof request.body !== "object";
  let waitedSeconds = 0;
  for (;;) {
    const response = await transport.send(request);
    const { status, retryAfterSeconds = Infinity } = response;
    waitedSeconds += retryAfterSeconds;
    if (status !== problemStatus.busy || !isRepeatable || waitedSeconds > maxWaitSeconds)
      return response;
    // Reading the refusal frees its connection.
    for await (const _ of response.lines);
    await clock.sleep(retryAfterSeconds * 1_000, request);
  }
}

async function openWithRetries(
  open: NonNullable<ApiTransport["openExecStream"]>,
  options: Abortable,
  clock: Sleeper,
) {
  let waitedSeconds = 0;
  for (;;) {
    try {
      return await open(options);
    } catch (error) {
      if (!(error instanceof RateLimitError)) throw error;
      waitedSeconds += error.retryAfterSeconds;
      if (waitedSeconds > maxWaitSeconds) throw error;
      await clock.sleep(error.retryAfterSeconds * 1_000, options);
    }
  }
}
