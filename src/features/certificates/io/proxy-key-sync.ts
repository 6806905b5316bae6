// Decrypts the committed TLS keys and sends them to this node's proxy.

import { setImmediate as nextTurn } from "node:timers/promises";
import {
  type Abortable,
  Cell,
  type Controller,
  codeOf,
  type ReadableCell,
  startController,
  whenCell,
} from "../../../lib/index.ts";
import {
  desiredCertificates,
  httpsChanges,
} from "../../../model/state/certificates/desired-certificates.ts";
import { type ClusterState, type Envelope, getStoredHost } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ServingKeys } from "../../../proxy/index.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";
import { certificateKey, type SealedName, ticketKey } from "../../secrets/index.ts";
import type { KeyService } from "../../secrets/io/key-service.ts";

type Options = Pick<NodeContext, "state" | "isSettled" | "clock" | "logger"> & {
  /** The proxy keeps its current keys until this is true. */
  readonly isReady: ReadableCell<boolean>;
  /** Set once the proxy has the certificates of the current state, or the wait for them is over. */
  readonly hasCertificates: Cell<boolean>;
  readonly servesHttps: boolean;
  readonly keyService: Pick<KeyService, "open" | "isGranted" | "saveGrants">;
  readonly proxy: Pick<ProxyClient, "setKeys">;
};

/** A sealed key. The session ticket key has no chain. */
type SealedKey = { readonly name: SealedName; readonly key: Envelope; readonly chainPem?: string };
type OpenedKey = SealedKey & { readonly text: string };

/** A key that cannot be opened must not keep the node from serving all other hosts. */
const firstDeliveryTimeoutMs = 15_000;

const idOf = ({ name }: SealedKey) => `${name.kind} ${name.name}`;

/**
 * Keeps the proxy's certificates equal to the committed ones. Decrypted keys exist only in memory.
 */
export class ProxyKeySync implements AsyncDisposable {
  readonly #options: Options;
  readonly #opened = new Map<string, OpenedKey>();
  readonly #hasReconciled = new Cell(false);
  readonly #controller: Controller;
  readonly #stopping = new AbortController();
  #challenges: ServingKeys["challenges"] = { http: [], alpn: [] };
  #isSent = false;

  constructor(options: Options) {
    this.#options = options;
    const { state, isReady, isSettled, clock, logger } = options;
    this.#controller = startController({
      watch: [httpsChanges(state), isReady, isSettled],
      reconcile: (pass) => this.#reconcile(pass),
      resyncMs: 600_000,
      retryMaxMs: 5_000,
      failureMessage: "failed to load some certificates into the proxy",
      clock,
      logger,
    });
    // It rejects only when the daemon stops.
    this.#limitFirstDelivery(this.#stopping).catch(() => undefined);
  }

  /** Resolves once the proxy serves exactly these challenges. */
  async setChallenges(challenges: ServingKeys["challenges"], options: Abortable): Promise<void> {
    this.#challenges = challenges;
    await whenCell(this.#hasReconciled, (has) => has, options);
    await this.#send(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    await this.#controller[Symbol.asyncDispose]();
  }

  async #limitFirstDelivery({ signal }: Abortable): Promise<void> {
    const { isSettled, hasCertificates, clock, logger } = this.#options;
    await whenCell(isSettled, (settled) => settled, { signal });
    await clock.sleep(firstDeliveryTimeoutMs, { signal });
    if (hasCertificates.get()) return;
    logger.warn(
      { timeoutMs: firstDeliveryTimeoutMs },
      "some certificates are not loaded yet; the readiness check no longer waits for them",
    );
    hasCertificates.set(true);
  }

  async #reconcile(options: Abortable): Promise<void> {
    const { state, isReady, isSettled, hasCertificates } = this.#options;
    if (!isReady.get()) return;
    // A node that is still catching up may not know all certificates.
    const isStateCurrent = isSettled.get();
    if (state.get().https !== undefined) await this.#deliver(options);
    if (isStateCurrent) hasCertificates.set(true);
  }

  async #deliver(options: Abortable): Promise<void> {
    const { state, servesHttps } = this.#options;
    const needed = servesHttps ? neededKeys(state.get()) : [];
    for (const id of new Set(this.#opened.keys()).difference(new Set(needed.map(idOf)))) {
      this.#opened.delete(id);
      this.#isSent = false;
    }
    const isNew = (each: SealedKey) => this.#opened.get(idOf(each))?.key.key !== each.key.key;
    const failure = await this.#open(needed.filter(isNew), options);
    this.#hasReconciled.set(true);
    if (!this.#isSent) await this.#send(options);
    this.#isSent = true;
    if (failure !== undefined) throw failure;
  }

  /**
   * Decrypts keys and resolves with the last failure. If a key is unavailable, its predecessor
   * stays in use.
   */
  async #open(missing: readonly SealedKey[], { signal }: Abortable): Promise<unknown> {
    const { keyService } = this.#options;
    let failure: unknown;
    for (const each of missing) {
      if (codeOf(failure) === "no_quorum" && !keyService.isGranted(each.key)) continue;
      await nextTurn(undefined, { signal });
      try {
        const plain = await keyService.open(each.name, each.key, { signal, isSavedLater: true });
        this.#opened.set(idOf(each), { ...each, text: Buffer.from(plain).toString() });
        this.#isSent = false;
      } catch (error) {
        failure = error;
      }
    }
    signal.throwIfAborted();
    if (!this.#isSent) keyService.saveGrants();
    return failure;
  }

  async #send(options: Abortable): Promise<void> {
    const opened = [...this.#opened.values()];
    const certificates = opened.flatMap(({ name, chainPem, text }) =>
      chainPem === undefined ? [] : { names: [name.name], chainPem, keyPem: text },
    );
    const tickets = opened.find(({ name }) => name === ticketKey);
    const ticketKeys = tickets && Buffer.from(tickets.text, "base64");
    const keys = { certificates, challenges: this.#challenges, ...(ticketKeys && { ticketKeys }) };
    await this.#options.proxy.setKeys(keys, options);
  }
}

function neededKeys(state: ClusterState): readonly SealedKey[] {
  const certificates = [...desiredCertificates(state).keys()].flatMap((host) => {
    const { certificate } = getStoredHost(state, host).record;
    return certificate === undefined ? [] : { ...certificate, name: certificateKey(host) };
  });
  const { tickets } = state.https ?? {};
  return tickets === undefined ? certificates : [{ ...tickets, name: ticketKey }, ...certificates];
}
