import { z } from "zod";
import type { ErrorReason } from "../../../model/reasons/codes.ts";
import { parseLegacyError } from "../../../model/reasons/legacy/errors.ts";
import { maxConsoleFrameBytes } from "../http.ts";
import { ApiError, isProblemCode } from "../problem.ts";
import { validationFields, validationText } from "../validation-text.ts";
import { type ConsoleFrame, maxConsoleChunkBytes, maxMessageLength, octetOf } from "./octets.ts";
import { type ConsoleSize, requestSchema, sizeSchema } from "./request.ts";

const errorSchema = z.object({
  code: z.string(),
  message: z.string().max(maxMessageLength),
  exitCode: z.number().int().min(1).max(255).optional(),
  reason: z
    .string()
    .transform((text) => text as ErrorReason)
    .optional(),
  details: z.record(z.string(), z.string()).optional().catch(undefined),
});

const signalName = /^SIG[A-Z0-9]{2,8}$/;

/** Decodes and validates one frame of an exec session. @throws ApiError `invalid` */
export function decodeConsoleFrame(frame: Uint8Array): ConsoleFrame {
  if (frame.byteLength > maxConsoleFrameBytes) throw invalid(`of ${frame.byteLength} bytes`);
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength);
  const body = bytes.subarray(1);
  switch (bytes[0]) {
    case octetOf.request:
      return { kind: "request", request: parsed(requestSchema, body) };
    case octetOf.input:
      return { kind: "input", bytes: chunk(body) };
    case octetOf.stdout:
      return { kind: "output", stream: "stdout", bytes: chunk(body) };
    case octetOf.stderr:
      return { kind: "output", stream: "stderr", bytes: chunk(body) };
    case octetOf.resize:
      return { kind: "resize", size: sizeOf(body) };
    case octetOf.signal:
      return { kind: "signal", name: signalOf(body) };
    case octetOf.exited:
      if (body.byteLength !== 4) throw invalid("with a malformed exit code");
      return { kind: "exited", exitCode: body.readInt32BE() };
    case octetOf.error: {
      const { code, message, exitCode, reason, details } = parsed(errorSchema, body);
      const known = isProblemCode(code) ? code : "internal";
      return {
        kind: "error",
        code: known,
        ...(reason
          ? { message, reason, ...(details && { details }) }
          : parseLegacyError(code, message)),
        ...(exitCode === undefined ? {} : { exitCode }),
      };
    }
    case octetOf.input_end:
      return { kind: "input_end" };
    case octetOf.output_end:
      return { kind: "output_end" };
    case octetOf.alive:
      return { kind: "alive" };
    case octetOf.ready:
      return { kind: "ready" };
    case octetOf.detached:
      return { kind: "detached" };
    default:
      throw invalid(`of unknown type ${bytes[0] ?? "(empty)"}`);
  }
}

function chunk(body: Buffer): Uint8Array {
  if (body.byteLength > maxConsoleChunkBytes)
    throw invalid(`with ${body.byteLength} bytes of data`);
  return body;
}

function sizeOf(body: Buffer): ConsoleSize {
  if (body.byteLength !== 4) throw invalid("with a malformed terminal size");
  const size = sizeSchema.safeParse({ columns: body.readUInt16BE(0), rows: body.readUInt16BE(2) });
  if (!size.success) throw invalid("with a terminal size of zero");
  return size.data;
}

function signalOf(body: Buffer): string {
  const name = body.toString("latin1", 0, 16);
  if (body.byteLength > 16 || !signalName.test(name)) throw invalid("with an invalid signal name");
  return name;
}

function parsed<Schema extends z.ZodType>(schema: Schema, body: Buffer): z.infer<Schema> {
  let value: unknown;
  try {
    value = JSON.parse(body.toString("utf8"));
  } catch (error) {
    throw invalid("with invalid JSON", error);
  }
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  throw new ApiError(
    "invalid",
    validationText(result.error).slice(0, maxMessageLength),
    validationFields(result.error),
  );
}

function invalid(what: string, cause?: unknown): ApiError {
  return new ApiError("invalid", `Exec protocol error: received a frame ${what}.`, { cause });
}
