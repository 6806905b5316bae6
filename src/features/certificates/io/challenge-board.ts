// Distributes ACME challenge responses to the proxies of all nodes.

import { z } from "zod";
import { type Abortable, CodedError, messageOf, type NodeId } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ServingKeys } from "../../../proxy/index.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../../../transport/index.ts";
import type { Challenge } from "../index.ts";
import { challengeCertificate } from "./mint.ts";
import type { ServedKeys } from "./served-keys.ts";

/** Far above the number of concurrent orders, so only leftovers of a failed leader are evicted. */
const maxPosted = 64;

const noticeSchema = z.object({
  host: z.string().max(300),
  token: z.string().max(256),
  /** The key authorization. Absent to withdraw the challenge. */
  answer: z.string().max(512).optional(),
});

export const challengeProtocol = unaryProtocol({
  id: "/skein/challenge/1",
  request: noticeSchema,
  response: z.literal(true),
  timeoutMs: 5_000,
});

type Notice = z.infer<typeof noticeSchema>;
type Answers = ServingKeys["challenges"];

type Options = Pick<NodeContext, "network" | "clock" | "logger"> & {
  /** The other nodes, except those that have failed or left. */
  readonly others: () => readonly NodeId[];
  readonly voters: () => readonly NodeId[];
  readonly served: Pick<ServedKeys, "answer">;
};

/**
 * Makes every node serve a challenge over HTTP and TLS, since the issuer may contact any of them.
 * Nothing is persisted: the next leader reads the challenge from the order.
 */
export class ChallengeBoard {
  readonly #options: Options;
  readonly #notify: UnaryClient<Notice, true>;
  readonly #posted = new Map<string, { http: Answers["http"][0]; alpn: Answers["alpn"][0] }>();

  constructor(options: Options) {
    this.#options = options;
    this.#notify = serveUnary(options, challengeProtocol, async (notice, context) => {
      if (!options.voters().includes(context.from)) {
        throw new CodedError("forbidden", "Only a voter can publish ACME challenges.");
      }
      await this.#take(notice, context);
      return true as const;
    });
  }

  async present({ host, token, answer }: Omit<Challenge, "way">, wanted: Abortable) {
    await this.#tell({ host, token, answer }, wanted);
    return {
      [Symbol.asyncDispose]: async () => {
        // After an abort the challenge stays: the next leader resumes the order, which may be in
        // validation.
        if (!wanted.signal.aborted) await this.#tell({ host, token }, wanted);
      },
    };
  }

  /** Tolerates unreachable nodes, because the host name may not point to them. */
  async #tell(notice: Notice, { signal }: Abortable): Promise<void> {
    const { others, logger } = this.#options;
    const told = others().map((node) =>
      this.#notify(node, notice, { signal }).catch((error: unknown) => {
        logger.info({ node, error: messageOf(error) }, "failed to publish ACME challenge to node");
      }),
    );
    await Promise.all([this.#take(notice, { signal }), ...told]);
  }

  async #take({ host, token, answer }: Notice, wanted: Abortable): Promise<void> {
    const posted = this.#posted;
    if (answer !== undefined) {
      const alpn = await challengeCertificate(host, answer);
      posted.delete(host);
      posted.set(host, { http: { token, answer }, alpn });
    } else if (posted.get(host)?.http.token === token) posted.delete(host);
    for (const oldest of [...posted.keys()].slice(0, -maxPosted)) posted.delete(oldest);
    const all = [...posted.values()];
    const answers = { http: all.map(({ http }) => http), alpn: all.map(({ alpn }) => alpn) };
    await this.#options.served.answer(answers, wanted);
  }
}
