// Serves `pods/exec` and `pods/attach`. The first byte of each message names a channel.

import {
  type ExecEndFrame,
  type ExecFrame,
  splitExecChunks,
} from "../../../../api/contract/exec/frames.ts";
import {
  defaultExecTiming,
  type ExecChannel,
  type ExecStream,
} from "../../../../api/contract/exec/link.ts";
import { execRequestSchema, terminalSizeSchema } from "../../../../api/contract/exec/request.ts";
import { ApiError } from "../../../../api/contract/problem.ts";
import type { OpenExecSession } from "../../../../api/server/io/exec-endpoint.ts";
import { toStatusError } from "../../api/errors.ts";
import { type Operation, readFlag, spdyPrefix, type UpgradedStream } from "../../api/request.ts";
import { StatusError } from "../../status.ts";
import { findContainer, upgradeForSession } from "../container.ts";
import { acceptSpdyChannels, channels, versionOf } from "./channels.ts";

const versions = ["v5.", "v4.", "v3.", "v2.", ""].map((version) => `${version}channel.k8s.io`);
const protocols = [
  ...versions,
  ...versions.map((name) => spdyPrefix + name),
  "v4.base64.channel.k8s.io",
  "base64.channel.k8s.io",
  "",
];

export async function serveExec(operation: Operation, open: OpenExecSession): Promise<undefined> {
  const { task, container } = await findContainer(operation);
  const { subresource: kind, query, caller } = operation;
  const { data: request } = execRequestSchema.safeParse({
    kind,
    taskId: task.id,
    container,
    command: query.getAll("command"),
    environment: {},
    stdin: readFlag(operation, "stdin"),
    tty: readFlag(operation, "tty"),
  });
  if (request === undefined)
    throw new StatusError("BadRequest", "Give the command to run after --.");
  const upgraded = await upgradeForSession(operation, task, protocols);
  const isSpdy = upgraded.protocol.startsWith(spdyPrefix);
  const stream = isSpdy ? await acceptSpdyChannels(upgraded, operation) : upgraded;
  sendHeartbeats(stream, operation).catch(() => undefined);
  await open(request, toExecChannel(stream, operation), caller);
  return undefined;
}

/** Clients ignore an empty message, but TCP then notices one that has vanished. */
async function sendHeartbeats(stream: ExecStream, { backend, caller }: Operation): Promise<never> {
  for (;;) {
    await backend.clock.sleep(defaultExecTiming.heartbeatIntervalMs, caller);
    await stream.send(Uint8Array.of(channels.error), caller);
  }
}

function toExecChannel(stream: UpgradedStream, operation: Operation): ExecChannel {
  let failure: ExecEndFrame | undefined;
  const frames = (async function* () {
    for await (const message of stream.frames()) yield* decodeMessage(message);
  })();
  return {
    next: async () => {
      try {
        return (await frames.next()).value ?? undefined;
      } catch (error) {
        if (error instanceof ApiError)
          failure = { kind: "error", code: error.code, message: error.message };
        throw error;
      }
    },
    send: async (frame, options) => {
      const send = (channel: number, bytes: Uint8Array) =>
        stream.send(Buffer.concat([Uint8Array.of(channel), bytes]), options);
      if (frame.kind === "output" && readFlag(operation, frame.stream))
        await send(channels[frame.stream], frame.bytes);
      else if (frame.kind === "exited" || frame.kind === "detached" || frame.kind === "error")
        await send(channels.error, encodeResult(failure ?? frame, stream.protocol));
    },
    close: () => stream.close(operation.caller),
    abort: (reason) => stream.abort(reason),
  };
}

/** @throws ApiError for a malformed message. */
export function decodeMessage(message: Uint8Array): readonly ExecFrame[] {
  const [channel, payload] = [message[0], message.subarray(1)];
  if (payload.length === 0) return [];
  if (channel === channels.stdin)
    return [...splitExecChunks(payload)].map((bytes) => ({ kind: "input", bytes }));
  if (channel === channels.close)
    return payload[0] === channels.stdin ? [{ kind: "input_end" }] : [];
  if (channel !== channels.resize)
    throw new ApiError(
      "invalid",
      `A client cannot write to channel ${channel}. Use 0 for input and 4 for the terminal size.`,
    );
  try {
    const {
      Width,
      Height,
      width = Width,
      height = Height,
    } = JSON.parse(Buffer.from(payload).toString());
    // A terminal may report a size of zero.
    const { data: size } = terminalSizeSchema.safeParse({ columns: width, rows: height });
    return size ? [{ kind: "resize", size }] : [];
  } catch {
    throw new ApiError("invalid", 'Invalid terminal size. Send it as {"Width":80,"Height":24}.');
  }
}

/** Before version 4, a failure is plain text, and success is empty. */
function encodeResult(frame: ExecEndFrame, protocol: string): Buffer {
  const status = toStatus(frame);
  return Buffer.from(versionOf(protocol) >= 4 ? JSON.stringify(status) : (status.message ?? ""));
}

function toStatus(frame: ExecEndFrame): Record<string, unknown> & { readonly message?: string } {
  if (frame.kind === "error")
    return toStatusError(new ApiError(frame.code, frame.message)).toStatus();
  if (frame.kind === "detached" || frame.exitCode === 0) return { metadata: {}, status: "Success" };
  return {
    metadata: {},
    status: "Failure",
    message: `The command exited with code ${frame.exitCode}.`,
    reason: "NonZeroExitCode",
    details: { causes: [{ reason: "ExitCode", message: `${frame.exitCode}` }] },
  };
}
