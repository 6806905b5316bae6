/** A request or relay that is using an endpoint. */
export interface EndpointUse {
  /** Among the uses of its endpoint, which alone sets and reads it. */
  place: number;
  /** The endpoint's node is silent: give up, if it is lost; or if trying elsewhere does no harm. */
  nodeIsSilent(options: { readonly isLost: boolean }): void;
  /** Its machine gives no sign of life. Requests give up; a relay waits, for that may pass. */
  machineIsMute?(): void;
}

/** One request on its way, as the upstream side sees it: the client's side implements it. */
export interface Exchange extends EndpointUse {
  readonly isHead: boolean;
  readonly isHttp10: boolean;
  readonly asksUpgrade: boolean;
  /** Whether the request has been sent completely. */
  readonly isSent: boolean;
  /** Whether the client's connection may serve another request. */
  keepsAlive: boolean;
  /** The head of the final answer, or of a 101, as the client is to get it. */
  answerHead(status: number, head: string): string;
  /** Passes bytes to the client. `false`: it is slow, wait for `resume`. */
  respond(data: string | Buffer): boolean;
  /** The same for octets that are only lent, with text around them. */
  respondLent(before: string, lent: Buffer, after: string): boolean;
  /** From now on this is a tunnel. */
  upgraded(): void;
  /** The upstream can take more of the request. */
  upstreamDrained(): void;
  responseEnded(options: { readonly isReusable: boolean }): void;
  /** The upstream ended its side of a tunnel. */
  tunnelEnded(): void;
  /** No (valid) answer will come, or no more of it. */
  upstreamFailed(failure: UpstreamFailure): void;
}

export type UpstreamFailure = {
  readonly kind: "closed" | "malformed" | "mute";
  /** What is malformed about the answer. */
  readonly fault?: string | undefined;
  readonly hasAnswered: boolean;
  /** The answer has neither length nor chunks: a client could take a part of it for the whole. */
  readonly endsAtClose: boolean;
  readonly wasReused: boolean;
};

/** Changes an answer's head: status line and fields, each with its CRLF, without the blank line. */
export type AnswerHook = (status: number, head: string) => string;

/** One request on its way, as the client's side sees it. */
export interface ClientExchange {
  /** Before `start`: the whole body was behind the head, and is taken. Else none of it is. */
  readonly isSent: boolean;
  /** The client may hear of it, and even of its end, before this returns. */
  start(): void;
  /** More of the body, once the upstream is ready. `false`: wait for `upstreamDrained`. */
  write(data: string | Buffer): boolean;
  /** Spares a copy, where the octets are not kept beyond the call. */
  writeLent?(lent: Buffer): boolean;
  requestSent(): void;
  endsConnection(): void;
  clientDrained(): void;
  endTunnel(): void;
  /** `status`: what the client is told in the replica's place. Absent where it has gone. */
  abort(status?: number): void;
}

/** The client's side of an exchange. */
export interface ExchangeClient {
  /** The answer as HTTP/1.1 has it; each head comes in one piece. */
  respond(data: string | Buffer): boolean;
  /** Spares a copy, where the octets are not kept beyond the call. */
  respondLent?(before: string, lent: Buffer, after: string): boolean;
  /** The head has been sent: the body may follow. */
  upstreamReady(): void;
  upstreamDrained(): void;
  upgraded(): void;
  tunnelEnded(): void;
  /** The answer has been passed on completely. */
  exchangeEnded(options: { readonly keepsAlive: boolean }): void;
  exchangeFailed(failure: ExchangeFailure): void;
}

/** There will be no answer (`message` says why), or it broke off (`hasAnswered`). */
export type ExchangeFailure = {
  readonly hasAnswered: boolean;
  /** Only the end of the connection would have told the end of the answer. */
  readonly endsAtClose: boolean;
  readonly message: string;
  /** Absent: 502. */
  readonly status?: number;
  /** What the route adds to the head of each answer. */
  readonly fields?: string | undefined;
};

/** What the client, and the log, are told. */
export function describeFailure(
  service: string,
  { kind, fault, hasAnswered }: UpstreamFailure,
): string {
  const replica = `A replica of ${service}`;
  if (kind === "mute") return `The machine of a replica of ${service} has stopped answering.`;
  if (kind === "malformed") {
    return `${replica} answered with something that is not valid HTTP${fault ? `: ${fault}` : ""}.`;
  }
  return `${replica} closed the connection ${hasAnswered ? "within its answer" : "before it answered"}.`;
}
