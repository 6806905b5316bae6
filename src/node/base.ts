import type { chooseRuntime } from "../agent/runtime/io/choose-runtime.ts";
import type { Trial } from "../api/contract/questions.ts";
import type { Gossip, GossipOptions } from "../gossip/index.ts";
import { Cell, type Logger, type NodeId } from "../lib/index.ts";
import { systemClock as clock, systemRandom as random } from "../lib/io/system.ts";
import {
  type Asked,
  ClusterStore,
  type Command,
  type CommandLog,
  type Outcome,
  type SubmitOptions,
} from "../model/state/index.ts";
import { type Credentials, loadCredentials } from "../transport/io/pki/credentials.ts";
import { type Identity, loadOrCreateIdentity } from "../transport/io/pki/identity.ts";
import { type Entered, enterCluster } from "./identity/enter-cluster.ts";
import { ownDirectory } from "./identity/own-directory.ts";
import { refuseRemoved } from "./identity/removal.ts";
import { refuseTwin } from "./identity/twin.ts";
import type { OwnLog } from "./log-output.ts";
import { type Paths, pathsOf } from "./paths.ts";
import { type Settings, SettingsError } from "./settings.ts";

export type DaemonOptions = {
  readonly settings: Settings;
  readonly version: string;
  /** The file that this program began with; the proxy process begins with it too. */
  readonly mainPath: string;
  /** Where an upgrade is trying this version. */
  readonly trial?: Trial | undefined;
  /** Stops the daemon as SIGTERM does, and launches it again in this process. */
  readonly relaunch: () => void;
  readonly logger: Logger;
  readonly ownLog: OwnLog;
  /** In place of the runtimes of this machine. */
  readonly openRuntime?: typeof chooseRuntime;
  /** In place of gossip: for other machines that are only played. */
  readonly openGossip?: (
    options: GossipOptions,
    cluster: { readonly store: ClusterStore; readonly log: CommandLog },
  ) => Promise<Gossip>;
  /** Something broke that only a restart from disk can mend. */
  readonly onFatal: (error: unknown) => void;
  readonly print: (text: string) => void;
  /** Whether `print` goes to a terminal, where a secret may be shown. */
  readonly isTerminal: boolean;
  readonly signal: AbortSignal;
};

/** What every part of the daemon is made of. */
export type Base = DaemonOptions & {
  readonly paths: Paths;
  readonly identity: Identity;
  readonly self: NodeId;
  readonly entered: Entered;
  /** As they were at the start: the cluster's name, key and CA stay, certificates are renewed. */
  readonly credentials: Credentials;
  readonly store: ClusterStore;
  /** Set once it is known that this node was removed from the cluster: who says so. */
  readonly removedBy: Cell<string | undefined>;
};

/** Proposes a command and gives what `apply` made of it. */
export type Submit = (
  command: Command,
  /** With who has asked for it, where somebody did. */
  options: SubmitOptions & Partial<Asked>,
) => Promise<Outcome>;

/** Reads what the disk holds about this node, and enters the cluster if it is in none. */
export async function enter(options: DaemonOptions): Promise<Base> {
  const { settings, logger, signal } = options;
  const paths = pathsOf(settings.dataDirectory);
  refuseRemoved(paths.data);
  for (const directory of new Set([paths.data, paths.run])) {
    const problem = ownDirectory(directory);
    if (problem === undefined) continue;
    // A member is needed where it is, whatever its directory was like when it began.
    if (loadCredentials(paths.data) === undefined) throw new SettingsError("usage", problem);
    logger.warn({ directory }, problem);
  }
  const identity = await loadOrCreateIdentity(paths.data);
  await refuseTwin(paths.data, { identity, signal });
  const entered = await enterCluster({ settings, identity, clock, random, logger, signal });
  const { credentials } = entered;
  logger.info({ clusterId: credentials.clusterId, how: entered.kind }, "cluster entered");
  const store = new ClusterStore();
  const removedBy = new Cell<string | undefined>(undefined);
  const self = identity.nodeId;
  return { ...options, paths, identity, self, entered, credentials, store, removedBy };
}
