// Asynchronous calls in both directions between two threads.

import type { MessagePort, Worker } from "node:worker_threads";
import { DeployError } from "../../../../api/client/deploy-context.ts";
import { ApiError } from "../../../../api/contract/problem.ts";
import { raceAbort } from "../../../../lib/async.ts";
import { CodedError, messageOf } from "../../../../lib/index.ts";
import { RenderError } from "../rendered.ts";

type Methods = Readonly<Record<string, (...args: never[]) => unknown>>;
type Failure = Partial<Pick<ApiError, "name" | "code" | "reason" | "details">> & {
  readonly message: string;
};
type Message = { readonly id: number } & (
  | { readonly kind: "call"; readonly name: string; readonly args: never[] }
  | { readonly kind: "result"; readonly value: unknown }
  | { readonly kind: "error"; readonly failure: Failure }
);

/** Cloning an error would lose its class and code. */
const errorClasses = [ApiError, DeployError, RenderError];

/** Serves `own`, and returns a function that calls the other side until `closed` aborts. */
export function connectThreads<Other extends Methods>(
  port: MessagePort | Worker,
  own: Methods,
  closed: AbortSignal,
) {
  const pending = new Map<number, PromiseWithResolvers<unknown>>();
  let nextId = 0;
  const send = (message: Message, streams: ReadableStream[] = []) =>
    port.postMessage(message, streams);
  port.on("message", (message: Message) => {
    const { id } = message;
    if (message.kind === "result") pending.get(id)?.resolve(message.value);
    else if (message.kind === "error") pending.get(id)?.reject(decodeError(message.failure));
    else
      Promise.try(() => own[message.name]?.(...message.args))
        .then((value) => send({ id, kind: "result", value }))
        .catch((error: unknown) => send({ id, kind: "error", failure: encodeError(error) }));
  });
  return async <Name extends keyof Other & string>(
    name: Name,
    ...args: Parameters<Other[Name]>
  ): Promise<Awaited<ReturnType<Other[Name]>>> => {
    const id = nextId++;
    const { promise } = pending.getOrInsert(id, Promise.withResolvers());
    try {
      send(
        { id, kind: "call", name, args },
        args.filter((each: unknown) => each instanceof ReadableStream),
      );
      return (await raceAbort(promise, closed)) as Awaited<ReturnType<Other[Name]>>;
    } finally {
      pending.delete(id);
    }
  };
}

function encodeError(error: unknown): Failure {
  const { name, code, reason, details } = Object(error);
  return { name, code, reason, details, message: messageOf(error) };
}

function decodeError({ name, code, message, ...options }: Failure): Error {
  const type = errorClasses.find((each) => each.name === name) ?? CodedError;
  return code === undefined
    ? new Error(message)
    : Reflect.construct(type, [code, message, options]);
}
