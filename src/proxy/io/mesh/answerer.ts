import { type Frame, frameKinds, parseCall } from "../../call-frames.ts";
import type { WindowBudget } from "../../call-window.ts";
import type { Call } from "../../discovery/index.ts";
import type { Admit, Admitted } from "../../discovery/io/carrier.ts";
import { streamsPerLinkMax } from "../limits.ts";
import { connectUdp, FlowStream, socketFlow } from "./flows.ts";
import type { Link, Stream } from "./link.ts";
import { SocketStream } from "./socket-stream.ts";
import type { TaskConnector } from "./task-connector.ts";

type AnswererOptions = {
  readonly admit: (call: Call) => ReturnType<Admit>;
  readonly tasks: TaskConnector;
  readonly budget: WindowBudget;
};

/** Accepts the streams that a peer opens on a mesh link, and connects them to local tasks. */
export class Answerer {
  readonly #link: Link;
  readonly #options: AnswererOptions;
  /** Streams that are being authorized or connected, including those that the peer has reset. */
  #pending = 0;

  constructor(link: Link, options: AnswererOptions) {
    this.#link = link;
    this.#options = options;
  }

  /** Returns false if the frame is malformed. */
  onOpen({ stream: id, payload }: Frame): boolean {
    const call = parseCall(Buffer.from(payload).toString());
    if (call === undefined) return false;
    if (this.#link.isFull || this.#pending >= streamsPerLinkMax)
      this.#link.send(frameKinds.absent, id);
    else void this.#answer(id, call);
    return true;
  }

  async #answer(id: number, call: Call): Promise<void> {
    const link = this.#link;
    // Until the reply, the peer may send nothing but a reset.
    link.attach(id, { onFrame: () => false, onReset: () => undefined });
    this.#pending += 1;
    const answer = await this.#join(id, call).catch(() => "absent" as const);
    this.#pending -= 1;
    if (typeof answer === "string") link.detach(id, frameKinds[answer]);
    else if (!link.has(id)) answer.onReset();
    else {
      link.attach(id, answer);
      link.send(frameKinds.opened, id);
    }
  }

  async #join(id: number, call: Call): Promise<Stream | "refused" | "absent"> {
    const admitted = await this.#options.admit(call);
    if (typeof admitted === "string") return admitted;
    if (this.#link.has(id)) {
      const stream = await (call.protocol === "tcp"
        ? this.#joinTcp(id, admitted)
        : this.#joinUdp(id, admitted));
      if (stream !== undefined) return stream;
    }
    admitted.onEnd();
    return "absent";
  }

  async #joinTcp(id: number, admitted: Admitted): Promise<Stream | undefined> {
    const { tasks, budget } = this.#options;
    const socket = await tasks.connect(admitted);
    return socket && new SocketStream(this.#link, id, { socket, budget, onEnd: admitted.onEnd });
  }

  async #joinUdp(id: number, admitted: Admitted): Promise<Stream | undefined> {
    const socket = await connectUdp(admitted);
    if (socket === undefined) return undefined;
    const task = socketFlow(socket, {
      onDatagram: (datagram) => stream.send(datagram),
      onClose: () => {
        stream.close();
        admitted.onEnd();
      },
    });
    const stream: FlowStream = new FlowStream(this.#link, id, {
      onDatagram: task.send,
      onClose: task.close,
    });
    return stream;
  }
}
