// Distributes ACME challenge responses to the proxies of all nodes.

import { z } from "zod";
import { type Abortable, CodedError, messageOf, type NodeId } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ServingKeys } from "../../../proxy/index.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../../../transport/index.ts";
import type { Challenge } from "../index.ts";
import { challengeCertificate } from "./certificate-crypto.ts";
import type { ProxyKeySync } from "./proxy-key-sync.ts";

/** Far above the number of concurrent orders, so only leftovers of a failed leader are evicted. */
const maxChallenges = 64;

const updateSchema = z.object({
  host: z.string().max(300),
  token: z.string().max(256),
  /** The key authorization. Absent to withdraw the challenge. */
  answer: z.string().max(512).optional(),
});

export const challengeProtocol = unaryProtocol({
  id: "/skein/challenge/1",
  request: updateSchema,
  response: z.literal(true),
  timeoutMs: 5_000,
});

type ChallengeUpdate = z.infer<typeof updateSchema>;
type ServedChallenges = ServingKeys["challenges"];

type Options = Pick<NodeContext, "network" | "clock" | "logger"> & {
  /** The other nodes, except those that have failed or left. */
  readonly others: () => readonly NodeId[];
  readonly voters: () => readonly NodeId[];
  readonly proxyKeys: Pick<ProxyKeySync, "setChallenges">;
};

/**
 * Makes every node serve a challenge over HTTP and TLS, since the issuer may contact any of them.
 * Nothing is persisted: the next leader reads the challenge from the order.
 */
export class ChallengePublisher {
  readonly #options: Options;
  readonly #notify: UnaryClient<ChallengeUpdate, true>;
  readonly #published = new Map<
    string,
    { http: ServedChallenges["http"][0]; alpn: ServedChallenges["alpn"][0] }
  >();

  constructor(options: Options) {
    this.#options = options;
    this.#notify = serveUnary(options, challengeProtocol, async (update, context) => {
      if (!options.voters().includes(context.from)) {
        throw new CodedError(
          "forbidden",
          "Only a voter can publish ACME challenges. No action is needed if the voters have just changed.",
        );
      }
      await this.#apply(update, context);
      return true as const;
    });
  }

  async present({ host, token, answer }: Omit<Challenge, "type">, options: Abortable) {
    await this.#broadcast({ host, token, answer }, options);
    return {
      [Symbol.asyncDispose]: async () => {
        // After an abort the challenge stays: the next leader resumes the order, which may be in
        // validation.
        if (!options.signal.aborted) await this.#broadcast({ host, token }, options);
      },
    };
  }

  /** Tolerates unreachable nodes, because the host name may not point to them. */
  async #broadcast(update: ChallengeUpdate, { signal }: Abortable): Promise<void> {
    const { others, logger } = this.#options;
    const requests = others().map((node) =>
      this.#notify(node, update, { signal }).catch((error: unknown) => {
        logger.info({ node, error: messageOf(error) }, "failed to publish ACME challenge to node");
      }),
    );
    await Promise.all([this.#apply(update, { signal }), ...requests]);
  }

  async #apply({ host, token, answer }: ChallengeUpdate, options: Abortable): Promise<void> {
    const published = this.#published;
    if (answer !== undefined) {
      const alpn = await challengeCertificate(host, answer);
      published.delete(host);
      published.set(host, { http: { token, answer }, alpn });
    } else if (published.get(host)?.http.token === token) published.delete(host);
    for (const oldest of [...published.keys()].slice(0, -maxChallenges)) published.delete(oldest);
    const all = [...published.values()];
    const challenges = { http: all.map(({ http }) => http), alpn: all.map(({ alpn }) => alpn) };
    await this.#options.proxyKeys.setChallenges(challenges, options);
  }
}
