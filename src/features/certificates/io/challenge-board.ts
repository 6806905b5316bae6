import { z } from "zod";
import { CodedError, type Logger, messageOf, type NodeId } from "../../../lib/index.ts";
import type { ServingKeys } from "../../../proxy/index.ts";
import { PeerCodec, type PeerNetwork } from "../../../transport/index.ts";
import type { Challenge, Wanted } from "../index.ts";
import { challengeCertificate } from "./mint.ts";
import type { ServedKeys } from "./served-keys.ts";

const protocol = "/skein/challenge/1";
const answerMs = 5_000;
/** Far more than are under way: the oldest are those that a lost leader has left. */
const maxPosted = 64;
const codec = new PeerCodec();

const noticeSchema = z.object({
  host: z.string().max(300),
  token: z.string().max(256),
  /** Absent: it is over. */
  answer: z.string().max(512).optional(),
});
type Notice = z.infer<typeof noticeSchema>;
type Answers = ServingKeys["challenges"];

type Options = {
  readonly network: Pick<PeerNetwork, "self" | "request" | "handle">;
  /** The other machines that are not known to be gone. */
  readonly others: () => readonly NodeId[];
  readonly voters: () => readonly NodeId[];
  readonly served: Pick<ServedKeys, "answer">;
  readonly logger: Logger;
};

/**
 * Has every machine answer a challenge, by HTTP and by TLS: the issuer asks whichever it likes.
 * Nothing of it is stored, as the next leader reads it from the order.
 */
export class ChallengeBoard {
  readonly #options: Options;
  readonly #posted = new Map<string, { http: Answers["http"][0]; alpn: Answers["alpn"][0] }>();

  constructor(options: Options) {
    this.#options = options;
    options.network.handle(protocol, async (from, body, wanted) => {
      if (!options.voters().includes(from)) {
        throw new CodedError("forbidden", "Only a voter orders certificates.");
      }
      await this.#take(noticeSchema.parse(codec.unpack(body)), wanted);
      return codec.pack(true);
    });
  }

  async present({ host, token, answer }: Omit<Challenge, "way">, wanted: Wanted) {
    await this.#tell({ host, token, answer }, wanted);
    return {
      [Symbol.asyncDispose]: async () => {
        // The issuer may be asking right now, for the order that the next leader goes on with.
        if (!wanted.signal.aborted) await this.#tell({ host, token }, wanted);
      },
    };
  }

  /** A machine that does not answer holds nothing up: the name may not lead there. */
  async #tell(notice: Notice, { signal }: Wanted): Promise<void> {
    const { network, others, logger } = this.#options;
    const inTime = { signal: AbortSignal.any([signal, AbortSignal.timeout(answerMs)]) };
    const told = others().map((node) =>
      network.request(node, protocol, codec.pack(notice), inTime).catch((error: unknown) => {
        logger.info({ node, error: messageOf(error) }, "a challenge was not handed over");
      }),
    );
    await Promise.all([this.#take(notice, { signal }), ...told]);
  }

  async #take({ host, token, answer }: Notice, wanted: Wanted): Promise<void> {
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
