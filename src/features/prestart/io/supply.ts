import type { ContainerRequest, ContainerRuntime } from "../../../agent/runtime/index.ts";
import type { ReadableCell } from "../../../lib/index.ts";
import type { Observations } from "../../../model/state/index.ts";
import type { Submit } from "../../../node/base.ts";
import type { Trust } from "../../../node/pki/start-trust.ts";
import type { RaftRunner } from "../../../raft/index.ts";
import type { Content } from "../../../transport/blobs/index.ts";
import type { PeerNetwork } from "../../../transport/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";

/** What a part has at hand that brings something to containers: files, secrets, volumes, images. */
export type SupplyParts = {
  readonly network: PeerNetwork;
  readonly raft: RaftRunner;
  readonly observations: ReadableCell<Observations>;
  readonly isLeader: ReadableCell<boolean>;
  /** Until it is true, the agreed state may be that of long ago: nothing is cleaned up by it. */
  readonly isSettled: ReadableCell<boolean>;
  readonly runtime: ContainerRuntime;
  readonly content: Content;
  readonly trust: Trust;
  readonly submit: Submit;
  readonly events: EventRecorder;
  readonly starting: AsyncDisposableStack;
};

/**
 * Puts in place what a container needs, before each of its starts, and says so in its request.
 * Where it throws, the start has failed with that message.
 */
export type Preparation = (
  request: ContainerRequest,
  options: { readonly signal: AbortSignal },
) => Promise<ContainerRequest>;
