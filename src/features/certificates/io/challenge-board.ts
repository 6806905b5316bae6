import { z } from "zod";
import { type Abortable, CodedError, messageOf, type NodeId } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ServingKeys } from "../../../proxy/index.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../../../transport/index.ts";
import type { Challenge } from "../index.ts";
import { challengeCertificate } from "./mint.ts";
import type { ServedKeys } from "./served-keys.ts";

/** Far more than are under way: the oldest are those that a lost leader has left. */
const maxPosted = 64;

const noticeSchema = z.object({
  host: z.string().max(300),
  token: z.string().max(256),
  /** Absent: it is over. */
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
  /** The other machines that are not known to be gone. */
  readonly others: () => readonly NodeId[];
  readonly voters: () => readonly NodeId[];
  readonly served: Pick<ServedKeys, "answer">;
};

/**
 * Has every machine answer a challenge, by HTTP and by TLS: the issuer asks whichever it likes.
 * Nothing of it is stored, as the next leader reads it from the order.
 */
export class ChallengeBoard {
  readonly #options: Options;
  readonly #notify: UnaryClient<Notice, true>;
  readonly #posted = new Map<string, { http: Answers["http"][0]; alpn: Answers["alpn"][0] }>();

  constructor(options: Options) {
    this.#options = options;
    this.#notify = serveUnary(options, challengeProtocol, async (notice, context) => {
      if (!options.voters().includes(context.from)) {
        throw new CodedError("forbidden", "Only a voter orders certificates.");
      }
      await this.#take(notice, context);
      return true as const;
    });
  }

  async present({ host, token, answer }: Omit<Challenge, "way">, wanted: Abortable) {
    await this.#tell({ host, token, answer }, wanted);
    return {
      [Symbol.asyncDispose]: async () => {
        // The issuer may be asking right now, for the order that the next leader goes on with.
        if (!wanted.signal.aborted) await this.#tell({ host, token }, wanted);
      },
    };
  }

  /** A machine that does not answer holds nothing up: the name may not lead there. */
  async #tell(notice: Notice, { signal }: Abortable): Promise<void> {
    const { others, logger } = this.#options;
    const told = others().map((node) =>
      this.#notify(node, notice, { signal }).catch((error: unknown) => {
        logger.info({ node, error: messageOf(error) }, "a challenge was not handed over");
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
