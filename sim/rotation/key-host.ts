// Runs the production key custody and rotation on a simulated host. Cryptography is symbolic, since
// it would dominate the run time and make runs random: a sealed text names the key that opens it.

import { startRotationLoop } from "../../src/features/key-rotation/rotation-loop.ts";
import { assert, Cell, randomBelow, selectChanges, startController } from "../../src/lib/index.ts";
import type { Command } from "../../src/model/state/index.ts";
import type { TrustRoot } from "../../src/model/state/keys/keyring.ts";
import { parseSealedKey } from "../../src/model/state/keys/sealed-key.ts";
import { ClusterKeyLoop } from "../../src/node/pki/cluster-key-loop.ts";
import { type KeyCipher, KeyExchange } from "../../src/node/pki/key-exchange.ts";
import { reportKeys } from "../../src/node/report/key-report.ts";
import type { HeldKey } from "../../src/transport/io/pki/cluster-key.ts";
import type { StartKeys } from "../cluster/daemon.ts";
import type { SimHost } from "../cluster/host.ts";
import type { StorageContext } from "../storage/context.ts";

type Node = Parameters<StartKeys>[0];

export const firstRoot: TrustRoot = { generation: 0, clusterPublicKey: "key0", caPem: "" };

export function privateKeyOf({ generation, clusterPublicKey }: TrustRoot): HeldKey {
  return { generation, clusterPublicKey, clusterKeyPem: clusterPublicKey, caKeyPem: "" };
}

export function sealSymbolically(secret: string, { clusterPublicKey }: TrustRoot): string {
  return `<${secret.padEnd(24, ".")} for ${clusterPublicKey}>`;
}

/** Finds sealed texts anywhere, without the production code that knows their places. */
export function findSealedTexts(text: string) {
  return [...text.matchAll(/<(\w+)\.* for (key\d+)>/g)].map(([, secret = "", key = ""]) => ({
    secret,
    key,
  }));
}

const cipher: KeyCipher = {
  seal: (key) => Buffer.from(key.clusterKeyPem),
  open: (sealed, root) => {
    assert(Buffer.from(sealed).toString() === root.clusterPublicKey, "the key fits the root");
    return privateKeyOf(root);
  },
};

export class KeyHost {
  readonly host: SimHost;
  /** The key file. */
  keys: readonly HeldKey[] = [];
  /** The version of the keyring in the credentials file. */
  rootsVersion = 0;
  /** What a copy of the disk may contain. */
  readonly everHeld = new Set<string>();
  /** Called when the host has generated and stored a key, before any other has it. */
  onGenerated = (): void => undefined;
  /** May return a write that overtakes the retirement which this host has just planned. */
  onRetiring = (): Command | undefined => undefined;
  /** Until then, the key file cannot be written. */
  fullUntilMs = 0;
  readonly #context: StorageContext;

  constructor(context: StorageContext, host: SimHost) {
    this.#context = context;
    this.host = host;
    host.startKeys = (node) => this.#start(node);
  }

  holds(publicKey: string): boolean {
    return this.keys.some(({ clusterPublicKey }) => clusterPublicKey === publicKey);
  }

  save(keys: readonly HeldKey[]): void {
    if (this.#context.now < this.fullUntilMs) throw new Error("the disk is full");
    this.keys = keys;
    for (const { clusterPublicKey } of keys) this.everHeld.add(clusterPublicKey);
  }

  #start(node: Node): ReturnType<StartKeys> {
    const keys = new Cell(this.keys);
    const shared = { ...node, status: node.raft.status, keys };
    const keyLoop = new ClusterKeyLoop({
      ...shared,
      exchange: new KeyExchange({ ...shared, cipher }),
      firstRoot: () => firstRoot,
      save: (changed) => this.save(changed),
      saveState: () => node.raft.saveApplied(),
    });
    startRotationLoop({
      ...shared,
      submit: async (command, options) => {
        const isRetiring = command.kind === "rotate_key" && command.step.kind === "retire";
        const write = isRetiring ? this.onRetiring() : undefined;
        if (write !== undefined) await node.submit(write, options);
        return await node.submit(command, options);
      },
      generate: async (generation) => {
        if (node.state.get().keyring?.next) this.#context.count("lost keys replaced");
        const root = { generation, clusterPublicKey: `key${this.#context.serial()}`, caPem: "" };
        const save = () => {
          keyLoop.addKey(privateKeyOf(root));
          this.onGenerated();
        };
        return { root, save };
      },
      reseal: ({ key }, root) => {
        const [sealed] = findSealedTexts(key);
        const held = keys
          .get()
          .find(({ generation }) => generation === parseSealedKey(key).generation);
        assert(sealed !== undefined && held?.clusterPublicKey === sealed.key, "it has the old key");
        return sealSymbolically(sealed.secret, root);
      },
    });
    return {
      mayVote: (nodes, options) => keyLoop.mayVote(nodes, options),
      report: reportKeys({ clusterKeys: keys, rootsRevision: this.#followRoots(node) }),
    };
  }

  /** Stands in for the certificate loop, which takes a while to adopt each version of the roots. */
  #followRoots({ state, clock, logger }: Node): Cell<number> {
    const adopted = new Cell(this.rootsVersion);
    startController({
      watch: [selectChanges(state, ({ keyring }) => [keyring?.version])],
      delayMs: () => randomBelow(this.#context.random, 2_000),
      reconcile: async () => {
        this.rootsVersion = Math.max(this.rootsVersion, state.get().keyring?.version ?? 0);
        adopted.set(this.rootsVersion);
      },
      retryMaxMs: 1_000,
      failureMessage: "cannot adopt the roots",
      clock,
      logger,
    });
    return adopted;
  }
}
