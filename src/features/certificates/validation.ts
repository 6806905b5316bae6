// Chooses and presents the challenge of an ACME order, and explains why it failed.

import { type Abortable, assert } from "../../lib/index.ts";
import { CertificateError } from "../../model/state/certificates/errors.ts";
import type { HostRecordWriter } from "./host-record-writer.ts";
import type {
  ChallengeType,
  Issuer,
  IssuingDeps,
  OfferedChallenge,
  ValidationPlan,
} from "./types.ts";

type Job = Pick<IssuingDeps, "planValidation" | "present" | "logger"> &
  Abortable & { readonly host: string; readonly writer: HostRecordWriter };

const methods: Readonly<Record<ChallengeType, { name: string; check: string }>> = {
  "http-01": {
    name: "HTTP-01 on port 80",
    check: "Check that the issuer can reach port 80 on every address of the host name.",
  },
  "tls-alpn-01": {
    name: "TLS-ALPN-01 on port 443",
    check: "Check that the issuer can reach port 443 on every address of the host name.",
  },
  "dns-01": {
    name: "DNS-01",
    check: "Check that the DNS hook sets its record in the public zone of the host name.",
  },
};

/** The validation of one host name during one attempt. Disposing it withdraws the challenge. */
export class Validation implements AsyncDisposable {
  readonly #job: Job;
  readonly #presented = new AsyncDisposableStack();
  #plan: Promise<ValidationPlan> | undefined;
  #challenge: OfferedChallenge | undefined;
  /** Why a preferred challenge could not be presented, such as by a failing DNS hook. */
  #skipped: CertificateError | undefined;

  constructor(job: Job) {
    this.#job = job;
  }

  /** Checks the host name once. @throws CertificateError if it does not point to this cluster. */
  plan(): Promise<ValidationPlan> {
    const { host, signal } = this.#job;
    this.#plan ??= this.#job.planValidation(host, { signal });
    return this.#plan;
  }

  /** Presents a challenge and asks the issuer to validate it. Later calls do nothing. */
  async start(issuer: Issuer, offered: readonly OfferedChallenge[]): Promise<void> {
    if (this.#challenge !== undefined) return;
    const started = offered.find(({ isStarted }) => isStarted);
    const candidates = started === undefined ? await this.#listCandidates(offered) : [started];
    this.#challenge = await this.#presentFirstOf(candidates);
    if (started === undefined) await issuer.start(this.#challenge);
  }

  /** The error for a challenge that the issuer has neither accepted nor rejected. */
  pendingError({ isOverdue }: { readonly isOverdue: boolean }): CertificateError {
    assert(this.#challenge !== undefined, "a pending order has a presented challenge");
    const { host } = this.#job;
    const { name, check } = methods[this.#challenge.type];
    if (isOverdue) {
      return new CertificateError("refused", {
        cause: `The issuer did not validate the host name by ${name} within ten minutes`,
        remedy: `${check} Skein places a new order, with another challenge type if there is one.`,
      });
    }
    return new CertificateError("away", {
      cause: `The issuer has not yet validated the host name by ${name}`,
      remedy: `${check} To place a new order now, run: skein certificate renew ${host}`,
    });
  }

  /** Adds to a refusal what the leader knows about its likely cause. Other errors are unchanged. */
  async explainFailure(error: unknown): Promise<unknown> {
    if (!(error instanceof CertificateError) || error.code !== "refused") return error;
    const causes = [error.message];
    const remedies = [error.remedy];
    const deadAddresses = await this.#findRelevantDeadAddresses();
    if (deadAddresses.length > 0) {
      const list = deadAddresses.join(", ");
      causes.unshift(`The host name also resolves to ${list}, where nothing responds.`);
      remedies.unshift(`Remove ${list} from the name's DNS records, or restore the service there.`);
    }
    if (this.#skipped !== undefined) {
      causes.unshift(this.#skipped.message);
      remedies.push(this.#skipped.remedy);
    }
    const [cause, remedy] = [causes.join(" "), remedies.join(" ")];
    return new CertificateError("refused", { cause, remedy, deadAddresses, waitMs: error.waitMs });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#presented.disposeAsync();
  }

  async #findRelevantDeadAddresses(): Promise<readonly string[]> {
    if (this.#challenge?.type === "dns-01") return [];
    // If the check fails by now, the next attempt reports that.
    const plan = await this.plan().catch(() => undefined);
    return plan?.deadAddresses ?? [];
  }

  /**
   * Lists the usable challenges in the order in which to try them. Each refusal moves the next
   * type to the front: a port that is open from here may be closed to the issuer.
   */
  async #listCandidates(offered: readonly OfferedChallenge[]) {
    const { types } = await this.plan();
    const usable = types.flatMap((type) => offered.filter((challenge) => challenge.type === type));
    if (usable.length === 0) {
      throw new CertificateError("refused", {
        cause: `The issuer offers none of the usable challenge types: ${types.join(", ")}`,
        remedy: "Open ports 80 and 443, or give the daemons --dns-hook PROGRAM.",
      });
    }
    const first = (this.#job.writer.record.failures?.refused ?? 0) % usable.length;
    return [...usable.slice(first), ...usable.slice(0, first)];
  }

  /** Skips a challenge that cannot be presented. The DNS hook may not manage this name's zone. */
  async #presentFirstOf(candidates: readonly OfferedChallenge[]): Promise<OfferedChallenge> {
    const { host, signal, logger } = this.#job;
    for (const challenge of candidates) {
      try {
        this.#presented.use(await this.#job.present(challenge, { signal }));
        return challenge;
      } catch (error) {
        if (!(error instanceof CertificateError)) throw error;
        logger.warn(
          { host, type: challenge.type, error: error.message },
          "failed to present ACME challenge",
        );
        this.#skipped = error;
      }
    }
    throw this.#skipped;
  }
}
