// Manages the host's firewall table. New rules are reverted unless confirmed within a minute.

import { existsSync } from "node:fs";
import { z } from "zod";
import { ApiError } from "../../../api/contract/index.ts";
import { type Clock, messageOf } from "../../../lib/index.ts";
import { removeFileSync, writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { sameValue } from "../../../model/state/index.ts";
import { removalOf, scriptOf } from "../../../proxy/discovery/index.ts";
import { readWhole } from "../../../transport/io/state-file.ts";
import { type Exceptions, exceptionsSchema } from "../exceptions.ts";
import { type FirewallRules, firewallTable, firewallTableName } from "../firewall-rules.ts";

const trialMs = 60_000;

/** The file exists as long as the table may. Without it, rules change only on request. */
const fileSchema = z.object({ confirmed: exceptionsSchema.optional() });

type Trial = { readonly exceptions: Exceptions; readonly untilMs: number };

type Options = {
  readonly file: string;
  readonly clock: Pick<Clock, "monotonic">;
  /** Runs the lines as one transaction. */
  readonly nft: (lines: readonly string[]) => Promise<string>;
  readonly needs: () => Promise<Pick<FirewallRules, "ports" | "bridges">>;
};

/** Holds the confirmed and the pending rules, and serializes changes to the table. */
export class MachineFirewall {
  readonly #options: Options;
  #isKept: boolean;
  #hasStray = false;
  #confirmed: Exceptions | undefined;
  #trial: Trial | undefined;
  #written: FirewallRules | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: Options) {
    this.#options = options;
    this.#isKept = existsSync(options.file);
    if (!this.#isKept) return;
    this.#confirmed = readWhole(
      options.file,
      (content) => fileSchema.parse(JSON.parse(content.toString())),
      "Remove it, start the daemon, then: skein firewall enable",
    ).confirmed;
  }

  /** Whether this daemon manages a table. */
  get isKept(): boolean {
    return this.#isKept;
  }

  /** Whether a table left by a former data directory is closing ports. */
  get hasStray(): boolean {
    return this.#hasStray && !this.#isKept;
  }

  get confirmed(): Exceptions | undefined {
    return this.#confirmed;
  }

  get trial(): Trial | undefined {
    const isOver = (this.#trial?.untilMs ?? 0) <= this.#options.clock.monotonic();
    return isOver ? undefined : this.#trial;
  }

  try(exceptions: Exceptions): Promise<void> {
    return this.#inTurn(async () => {
      const trial = { exceptions, untilMs: this.#options.clock.monotonic() + trialMs };
      this.#written = undefined;
      await this.#write(trial);
      this.#store(this.#confirmed);
      this.#trial = trial;
    });
  }

  confirm(): Promise<void> {
    return this.#inTurn(async () => {
      const { trial } = this;
      if (trial === undefined) {
        throw new ApiError(
          "conflict",
          "No firewall rules are awaiting confirmation: they are reverted after a minute, or when the daemon restarts. Apply them again: skein firewall enable",
        );
      }
      this.#store(trial.exceptions);
      this.#trial = undefined;
      await this.#write(undefined);
    });
  }

  disable(): Promise<void> {
    return this.#inTurn(() => this.#remove());
  }

  /** Updates the table to the current requirements, and cleans up expired pending rules. */
  follow(): Promise<void> {
    return this.#inTurn(async () => {
      const { trial } = this;
      if ((trial ?? this.#confirmed) !== undefined) await this.#write(trial);
      else if (this.#isKept) await this.#remove();
    });
  }

  /**
   * Restores the table after a reboot or an external flush, and the state file if it was deleted.
   */
  async mend(): Promise<void> {
    if (this.#isKept && !existsSync(this.#options.file)) this.#store(this.#confirmed);
    if (!this.#isKept || (await this.#isInForce())) return;
    this.#written = undefined;
    await this.follow();
  }

  lookForStray(): Promise<void> {
    return this.#inTurn(async () => {
      this.#hasStray = !this.#isKept && (await this.#isInForce());
    });
  }

  async #isInForce(): Promise<boolean> {
    const listing = this.#options.nft([`list chain ${firewallTableName} judge`]);
    return (await listing.catch(() => "")).includes("goto confirmed");
  }

  async #write(trial: Trial | undefined): Promise<void> {
    const { needs, clock } = this.#options;
    const rules = { ...(await needs()), confirmed: this.#confirmed, tried: trial?.exceptions };
    if (sameValue(rules, this.#written)) return;
    const leftMs = (trial?.untilMs ?? 0) - clock.monotonic();
    await this.#run(scriptOf(undefined, firewallTable(rules, leftMs)));
    this.#written = rules;
  }

  async #remove(): Promise<void> {
    await this.#run(removalOf(firewallTableName));
    removeFileSync(this.#options.file);
    this.#isKept = false;
    this.#hasStray = false;
    this.#confirmed = undefined;
    this.#trial = undefined;
  }

  async #run(lines: readonly string[]): Promise<void> {
    await this.#options.nft(lines).catch((error: unknown) => {
      throw new ApiError(
        "conflict",
        `Cannot change the firewall (${messageOf(error)}). Install the nftables package and run the daemon as root.`,
      );
    });
  }

  #store(confirmed: Exceptions | undefined): void {
    writeFileAtomicSync(this.#options.file, JSON.stringify({ confirmed }));
    this.#isKept = true;
    this.#confirmed = confirmed;
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#last.then(change);
    this.#last = done.catch(() => undefined);
    return done;
  }
}
