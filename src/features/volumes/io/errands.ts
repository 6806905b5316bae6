import { z } from "zod";
import { ApiError } from "../../../api/contract/index.ts";
import { isProblemCode } from "../../../api/contract/problem.ts";
import { codeOf, messageOf, type NodeId, whenCell } from "../../../lib/index.ts";
import { memberStatus, nodeName } from "../../../model/state/index.ts";
import { NetworkError, PeerCodec, type PeerStream } from "../../../transport/index.ts";
import type { VolumeParts, Wanted } from "./volume-parts.ts";

const codec = new PeerCodec();
const frameSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("answer"), answer: z.unknown() }),
  z.object({ kind: z.literal("end") }),
  z.object({ kind: z.literal("failure"), code: z.string(), message: z.string() }),
]);

type Work<Request, Answer> = (request: Request, wanted: Wanted) => AsyncIterable<Answer>;

/** Has some node, this one too, do the work. It goes on only when its next answer is asked for. */
export type Errand<Request, Answer> = (
  node: NodeId,
  request: Request,
  wanted: Wanted,
) => AsyncIterable<Answer>;

/** Serves a generator to the other members, and gives the way to theirs. */
export function errand<Request, Answer>(
  parts: VolumeParts,
  name: string,
  schemas: { readonly request: z.ZodType<Request>; readonly answer: z.ZodType<Answer> },
  work: Work<Request, Answer>,
): Errand<Request, Answer> {
  const protocol = `/skein/volume-${name}/1`;
  parts.network.handleStream(protocol, async (from, stream) => {
    using alive = whileAlive(parts, from, parts);
    await serve(stream, (request, wanted) => work(schemas.request.parse(request), wanted), alive);
  });
  return async function* (node, request, wanted) {
    using alive = whileAlive(parts, node, wanted);
    try {
      if (node === parts.self) return yield* work(request, alive);
      const stream = await parts.network.openStream(node, protocol, alive);
      for await (const answer of ask(stream, request, alive)) yield schemas.answer.parse(answer);
    } catch (error) {
      alive.signal.throwIfAborted();
      if (!(error instanceof NetworkError)) throw asApiError(error);
      const why =
        error.remoteCode === "not_served"
          ? "is starting, or has to be upgraded."
          : `cannot be reached: ${error.message}`;
      throw new ApiError("unreachable", `${nodeName(parts.state.get(), node)} ${why}`);
    }
  };
}

export function asApiError(error: unknown): ApiError {
  const code = codeOf(error) === "invalid_request" ? "invalid" : codeOf(error);
  return new ApiError(isProblemCode(code) ? code : "internal", messageOf(error));
}

export function isAway({ self, observations }: VolumeParts, node: NodeId): boolean {
  return node !== self && ["failed", "left"].includes(memberStatus(observations.get(), node));
}

/** A line that is cut says nothing by itself. Aborts also when it is disposed of. */
function whileAlive(parts: VolumeParts, node: NodeId, wanted: Wanted): Wanted & Disposable {
  const over = new AbortController();
  const signal = AbortSignal.any([wanted.signal, over.signal]);
  whenCell(parts.observations, () => isAway(parts, node), { signal }).then(
    () =>
      over.abort(
        new ApiError(
          "unreachable",
          `${nodeName(parts.state.get(), node)} does not answer, and its volumes are out of reach until it is back. See: skein status`,
        ),
      ),
    () => undefined,
  );
  return { signal, [Symbol.dispose]: () => over.abort() };
}

async function* ask(stream: PeerStream, request: unknown, wanted: Wanted): AsyncGenerator<unknown> {
  endWith(stream, wanted);
  await stream.send(codec.pack(request), wanted);
  for await (const bytes of stream.frames()) {
    const frame = frameSchema.parse(codec.unpack(bytes));
    if (frame.kind === "end") return;
    if (frame.kind === "failure")
      throw new ApiError(isProblemCode(frame.code) ? frame.code : "internal", frame.message);
    yield frame.answer;
    await stream.send(codec.pack("next"), wanted);
  }
  throw new NetworkError("unreachable", "It broke off.");
}

/** It is the asker that ends the stream, which ends the work wherever that is. */
async function serve(
  stream: PeerStream,
  work: Work<unknown, unknown>,
  wanted: Wanted,
): Promise<void> {
  endWith(stream, wanted);
  const gone = new AbortController();
  const signal = AbortSignal.any([wanted.signal, gone.signal]);
  const frames = stream.frames()[Symbol.asyncIterator]();
  const hear = async () => {
    const next = await frames.next().catch(() => undefined);
    if (next === undefined || next.done)
      gone.abort(new ApiError("unreachable", "Who asked has gone."));
    return next?.value;
  };
  const send = (frame: z.infer<typeof frameSchema>) => stream.send(codec.pack(frame), { signal });
  const request = await hear();
  let heard = hear();
  try {
    for await (const answer of work(codec.unpack(request), { signal })) {
      await send({ kind: "answer", answer });
      await heard;
      signal.throwIfAborted();
      heard = hear();
    }
    await send({ kind: "end" });
  } catch (error) {
    const { code, message } = asApiError(error);
    if (!signal.aborted) await send({ kind: "failure", code, message });
  }
  await heard;
}

function endWith(stream: PeerStream, { signal }: Wanted): void {
  const end = () => stream.abort(new Error("The errand is over."));
  if (signal.aborted) end();
  else signal.addEventListener("abort", end, { once: true });
}
