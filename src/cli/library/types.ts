// The public types of the client library.

import type { Routes } from "./routes.ts";

/** Without options, the daemon is located in the same way as by the CLI. */
export type ConnectOptions = {
  /** `HOST[:PORT]` of any node, an `ssh://` URL, or a socket path. Default: `SKEIN_HOST`. */
  readonly host?: string | undefined;
  /** The name of one of this user's contexts. Default: `SKEIN_CONTEXT`, or the current one. */
  readonly context?: string | undefined;
  /** Default: the context's token, or `SKEIN_TOKEN`. A socket needs none. */
  readonly token?: string | undefined;
  /** A file that contains the token. Default: `SKEIN_TOKEN_FILE`. */
  readonly tokenFile?: string | undefined;
};

/** The `operationId` of a route in the OpenAPI document. */
export type RouteName = keyof Routes;

export type StreamName = {
  [Name in RouteName]: Routes[Name]["isStream"] extends true ? Name : never;
}[RouteName];

export type CallName = Exclude<RouteName, StreamName>;

/** The request of a route. `signal` aborts it. */
export type RequestOf<Name extends RouteName> = Routes[Name]["request"] & {
  readonly signal?: AbortSignal | undefined;
};

/** The response of a route, or each document of a stream. */
export type AnswerOf<Name extends RouteName> = Routes[Name]["answer"];

type Arguments<Name extends RouteName> =
  Record<never, never> extends Routes[Name]["request"]
    ? [request?: RequestOf<Name>]
    : [request: RequestOf<Name>];

/** A cluster's API. It holds no connection, so there is nothing to close. */
export interface Client {
  /** Rejects with a `SkeinError`, or with the reason of the signal. */
  call<Name extends CallName>(name: Name, ...request: Arguments<Name>): Promise<AnswerOf<Name>>;
  /** Yields documents until the daemon ends the stream, the loop exits or the signal aborts. */
  stream<Name extends StreamName>(
    name: Name,
    ...request: Arguments<Name>
  ): AsyncIterable<AnswerOf<Name>>;
}

/** Throws a `SkeinError` for invalid options. It does not contact the daemon. */
export type Connect = (options?: ConnectOptions) => Client;

/** `code` is for programs, such as `not_found`, `conflict` or `unreachable`; `message` for people. */
export type SkeinErrorClass = abstract new (...args: never) => Error & { readonly code: string };
