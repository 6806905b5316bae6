// `NodeContext`: the dependencies that the daemon passes to its components and features.

import type { ContainerRuntime } from "../agent/runtime/index.ts";
import type { ChosenRuntime, chooseRuntime } from "../agent/runtime/io/choose-runtime.ts";
import type { UpgradeVerification } from "../api/contract/cluster/upgrade.ts";
import type { Gossip, GossipOptions } from "../gossip/index.ts";
import type { ClockGuard } from "../lib/expiry-clock.ts";
import type { Abortable, Cell, Clock, Logger, NodeId, Random, ReadableCell } from "../lib/index.ts";
import type { NodeWarning } from "../model/reasons/schemas.ts";
import type {
  ActorOrigin,
  ClusterState,
  ClusterStore,
  Command,
  CommandLog,
  Observations,
  Outcome,
  SubmitOptions,
} from "../model/state/index.ts";
import type { TrustRoot } from "../model/state/keys/keyring.ts";
import type { ProxyClient } from "../proxy/io/control/proxy-client.ts";
import type { RaftRunner } from "../raft/index.ts";
import type { ContentService } from "../transport/blobs/index.ts";
import type { PeerNetwork } from "../transport/index.ts";
import type { Libp2pNetwork } from "../transport/io/libp2p-network.ts";
import type { HeldKey } from "../transport/io/pki/cluster-key.ts";
import type { Credentials } from "../transport/io/pki/credentials.ts";
import type { Identity } from "../transport/io/pki/identity.ts";
import type { DeliverAcks } from "./acks/ack.ts";
import type { DeployGate } from "./consensus/deploy-gate.ts";
import type { PolicyGate } from "./consensus/policy-gate.ts";
import type { ClusterMembership } from "./identity/enter-cluster.ts";
import type { DiskCheck } from "./identity/stale-disk/disk-check.ts";
import type { DaemonLog } from "./log-output.ts";
import type { Paths } from "./paths.ts";
import type { TokenClock } from "./pki/token-clock.ts";
import type { Settings } from "./settings.ts";
import type { SharedSettings } from "./shared-settings.ts";
import type { HostShutdown } from "./shutdown/host-shutdown.ts";

export type DaemonOptions = {
  readonly settings: Settings;
  readonly version: string;
  /** The program's entry point, which also starts the proxy process. */
  readonly mainPath: string;
  /** Set while an upgrade is verifying this version. */
  readonly verification?: UpgradeVerification | undefined;
  /** Stops the daemon as SIGTERM does, and launches it again in this process. */
  readonly relaunch: () => void;
  readonly logger: Logger;
  readonly daemonLog: DaemonLog;
  /** Replaces the host's container runtime. */
  readonly openRuntime?: typeof chooseRuntime;
  /** Replaces gossip, to simulate other nodes. */
  readonly openGossip?: (
    options: GossipOptions,
    cluster: { readonly store: ClusterStore; readonly log: CommandLog },
  ) => Promise<Gossip>;
  /** Called for an error that only a restart from disk can fix. */
  readonly onFatal: (error: unknown) => void;
  readonly print: (text: string) => void;
  /** Whether `print` goes to a terminal, where a secret may be shown. */
  readonly isTerminal: boolean;
  readonly signal: AbortSignal;
};

/** The part of {@link NodeContext} that exists before any component has started. */
export type LocalContext = DaemonOptions & {
  readonly self: NodeId;
  readonly paths: Paths;
  readonly identity: Identity;
  readonly membership: ClusterMembership;
  /** The credentials at start. `trust.credentials` follows certificate renewals. */
  readonly credentials: Credentials;
  /** `settings` has only this node's flags. These include what it inherits from the cluster. */
  readonly sharedSettings: ReadableCell<SharedSettings>;
  readonly store: ClusterStore;
  /** Desired state, as applied from the Raft log. */
  readonly state: ReadableCell<ClusterState>;
  /** The nodes in `state`, and while a new node catches up, those that it was told at its join. */
  readonly members: ReadableCell<ReadonlySet<NodeId>>;
  /**
   * Set once this node learns that it was removed from the cluster, to the source of that
   * information.
   */
  readonly removedBy: Cell<string | undefined>;
  /** True once the whole daemon has started. */
  readonly hasStarted: Cell<boolean>;
  /** Whether the host's firewall drops forwarded connections between containers. */
  readonly isForwardingBlocked: Cell<boolean>;
  readonly shutdown: HostShutdown;
  readonly clock: Clock;
  /** Use it in place of `clock` to delete anything by its age. */
  readonly expiryClock: ClockGuard;
  readonly random: Random;
  /** Owns everything that the daemon starts, and stops it in reverse order. */
  readonly resources: AsyncDisposableStack;
};

/**
 * The components of a running node. A feature's start function takes the whole context; the code
 * that it starts declares its needs with `Pick`, so that a test supplies only those.
 */
export type NodeContext = LocalContext & {
  readonly network: PeerNetwork;
  /** The adapter behind `network`, for code that manages connections and credentials. */
  readonly libp2p: Libp2pNetwork;
  readonly proxy: ProxyClient;
  readonly tokenClock: TokenClock;
  readonly diskCheck: DiskCheck;
  readonly raft: RaftRunner;
  readonly gossip: Gossip;
  /** Observed state, as gossiped by the nodes. On the leader it includes their acks. */
  readonly observations: ReadableCell<Observations>;
  /** `observations` with the current CPU and memory usage of all nodes, if the leader responds. */
  readonly observeWithLoad: (options: Abortable) => Promise<Observations>;
  readonly deliverAcks: DeliverAcks;
  /** An index whose routes all live nodes have confirmed. Advances only while a local task stops. */
  readonly confirmedRoutesIndex: ReadableCell<number>;
  readonly submit: Submit;
  /** The two gates are parts of `submit`. Dry runs call them directly. */
  readonly deployGate: DeployGate;
  readonly policyGate: PolicyGate;
  readonly runtime: ContainerRuntime;
  readonly runtimeKind: ChosenRuntime["kind"];
  readonly trust: Trust;
  /** True while this node leads and has applied every entry of earlier terms. */
  readonly isLeader: ReadableCell<boolean>;
  /** Until this is true, `state` may be long out of date and must not drive any cleanup. */
  readonly isSettled: ReadableCell<boolean>;
  /** When this node began to wait for a leader, on the monotonic clock. */
  readonly settlingSinceMs: number;
  /** True once `state` and `observations` are recent enough to replace the proxy's routes. */
  readonly isReady: ReadableCell<boolean>;
  readonly content: ContentService;
};

/** Proposes a command and returns the outcome of `apply`. */
export type Submit = (
  command: Command,
  /** Includes the actor, if a user requested the command. */
  options: SubmitOptions & Partial<ActorOrigin>,
) => Promise<Outcome>;

export type Trust = {
  /** The problems that need an operator. */
  warnings(): readonly NodeWarning[];
  /** The current credentials, updated on certificate renewal. */
  readonly credentials: ReadableCell<Credentials>;
  /** The keyring version whose roots and certificates are on disk and in the proxy, or 0. */
  readonly rootsRevision: ReadableCell<number>;
  /** The root that new secrets are sealed to. */
  readonly activeRoot: () => TrustRoot;
  /** The private keys on this node's disk: none unless it is a custodian, and several in a rotation. */
  readonly clusterKeys: ReadableCell<readonly HeldKey[]>;
  /** Stores a key that this node has generated. It is durable on return. */
  readonly addKey: (key: HeldKey) => void;
  /** Whether these nodes hold the cluster key. At least one voter must hold it at all times. */
  readonly mayVote: (nodes: readonly NodeId[], options: Abortable) => Promise<boolean>;
};
