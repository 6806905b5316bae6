// Manages the host's firewall table. New rules are reverted unless confirmed within a minute.

import { existsSync } from "node:fs";
import { z } from "zod";
import { ApiError } from "../../../api/contract/index.ts";
import { type Clock, messageOf } from "../../../lib/index.ts";
import { removeFileSync, writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { sameValue } from "../../../model/state/index.ts";
import { diffNftTables, formatTableRemoval } from "../../../proxy/discovery/index.ts";
import { readJsonStateFile } from "../../../transport/io/state-file.ts";
import { type FirewallExceptions, firewallExceptionsSchema } from "../exceptions.ts";
import { buildFirewallTable, type FirewallRules, firewallTableName } from "../firewall-rules.ts";

const confirmationPeriodMs = 60_000;

/** The file exists as long as the table may. Without it, rules change only on request. */
const fileSchema = z.object({ confirmed: firewallExceptionsSchema.optional() });

type PendingRules = { readonly exceptions: FirewallExceptions; readonly untilMs: number };

type Options = {
  readonly file: string;
  readonly clock: Pick<Clock, "monotonic">;
  /** Runs the lines as one transaction. */
  readonly nft: (lines: readonly string[]) => Promise<string>;
  readonly requirements: () => Promise<Pick<FirewallRules, "ports" | "bridges" | "vrrpPeers">>;
};

/** Holds the confirmed and the pending rules, and serializes changes to the table. */
export class HostFirewall {
  readonly #options: Options;
  #isManaged: boolean;
  #hasStaleTable = false;
  #confirmed: FirewallExceptions | undefined;
  #pending: PendingRules | undefined;
  #written: FirewallRules | undefined;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(options: Options) {
    this.#options = options;
    const remedy = "Remove it, start the daemon, then: skein firewall enable";
    const stored = readJsonStateFile(options.file, fileSchema, remedy);
    this.#isManaged = stored !== undefined;
    this.#confirmed = stored?.confirmed;
  }

  /** Whether this daemon manages a table. */
  get isManaged(): boolean {
    return this.#isManaged;
  }

  /** Whether a table left by a former data directory is closing ports. */
  get hasStaleTable(): boolean {
    return this.#hasStaleTable && !this.#isManaged;
  }

  get confirmed(): FirewallExceptions | undefined {
    return this.#confirmed;
  }

  get pending(): PendingRules | undefined {
    const isExpired = (this.#pending?.untilMs ?? 0) <= this.#options.clock.monotonic();
    return isExpired ? undefined : this.#pending;
  }

  enable(exceptions: FirewallExceptions): Promise<void> {
    return this.#serialize(async () => {
      const pending = {
        exceptions,
        untilMs: this.#options.clock.monotonic() + confirmationPeriodMs,
      };
      this.#written = undefined;
      await this.#write(pending);
      this.#store(this.#confirmed);
      this.#pending = pending;
    });
  }

  confirm(): Promise<void> {
    return this.#serialize(async () => {
      const { pending } = this;
      if (pending === undefined) {
        throw new ApiError(
          "conflict",
          "No firewall rules are awaiting confirmation: they are reverted after a minute, or when the daemon restarts. Apply them again: skein firewall enable",
        );
      }
      this.#store(pending.exceptions);
      this.#pending = undefined;
      await this.#write(undefined);
    });
  }

  disable(): Promise<void> {
    return this.#serialize(() => this.#remove());
  }

  /** Updates the table to the current requirements, and cleans up expired pending rules. */
  reconcile(): Promise<void> {
    return this.#serialize(async () => {
      const { pending } = this;
      if ((pending ?? this.#confirmed) !== undefined) await this.#write(pending);
      else if (this.#isManaged) await this.#remove();
    });
  }

  /**
   * Restores the table after a reboot or an external flush, and the state file if it was deleted.
   */
  async repair(): Promise<void> {
    if (this.#isManaged && !existsSync(this.#options.file)) this.#store(this.#confirmed);
    if (!this.#isManaged || (await this.#isInstalled())) return;
    this.#written = undefined;
    await this.reconcile();
  }

  detectStaleTable(): Promise<void> {
    return this.#serialize(async () => {
      this.#hasStaleTable = !this.#isManaged && (await this.#isInstalled());
    });
  }

  async #isInstalled(): Promise<boolean> {
    const listing = this.#options.nft([`list chain ${firewallTableName} judge`]);
    return (await listing.catch(() => "")).includes("goto confirmed");
  }

  async #write(pending: PendingRules | undefined): Promise<void> {
    const { requirements, clock } = this.#options;
    const rules = {
      ...(await requirements()),
      confirmed: this.#confirmed,
      unconfirmed: pending?.exceptions,
    };
    if (sameValue(rules, this.#written)) return;
    const leftMs = (pending?.untilMs ?? 0) - clock.monotonic();
    await this.#run(diffNftTables(undefined, buildFirewallTable(rules, leftMs)));
    this.#written = rules;
  }

  async #remove(): Promise<void> {
    await this.#run(formatTableRemoval(firewallTableName));
    removeFileSync(this.#options.file);
    this.#isManaged = false;
    this.#hasStaleTable = false;
    this.#confirmed = undefined;
    this.#pending = undefined;
  }

  async #run(lines: readonly string[]): Promise<void> {
    await this.#options.nft(lines).catch((error: unknown) => {
      throw new ApiError(
        "conflict",
        `Cannot change the firewall (${messageOf(error)}). Install the nftables package and run the daemon as root.`,
      );
    });
  }

  #store(confirmed: FirewallExceptions | undefined): void {
    writeFileAtomicSync(this.#options.file, JSON.stringify({ confirmed }));
    this.#isManaged = true;
    this.#confirmed = confirmed;
  }

  #serialize(change: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(change);
    this.#queue = done.catch(() => undefined);
    return done;
  }
}
