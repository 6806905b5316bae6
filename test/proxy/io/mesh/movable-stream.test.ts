import t from "tap";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import type { MeshLink, MeshStream } from "../../../../src/proxy/io/mesh/link.ts";
import { MovableStream } from "../../../../src/proxy/io/mesh/movable-stream.ts";
import { type FrameKind, frameKinds, type MeshFrame } from "../../../../src/proxy/mesh-frames.ts";

/** One end of a link with one stream. The test decides when its frames arrive. */
class ManualLink {
  readonly sent: MeshFrame[] = [];
  stream: MeshStream | undefined;

  get asLink(): MeshLink {
    return this as unknown as MeshLink;
  }

  send(kind: FrameKind, stream: number, payload = new Uint8Array()): void {
    this.sent.push({ kind, stream, payload });
  }

  detach(id: number, finalFrame?: FrameKind): void {
    if (this.stream !== undefined && finalFrame !== undefined) this.send(finalFrame, id);
    this.stream = undefined;
  }

  receiveFrom(peer: ManualLink): void {
    const [frame, stream] = [peer.sent.shift(), this.stream];
    if (frame === undefined || stream === undefined) return;
    if (frame.kind === frameKinds.reset) {
      this.stream = undefined;
      stream.onReset();
    } else if (!stream.onFrame(frame)) throw new Error("A frame was rejected.");
    frame.payload.fill(0xff);
  }
}

class CountingStream extends MovableStream {
  protected readonly heldMaxBytes = 65_536;
  readonly sent: unknown[] = [];
  readonly received: unknown[] = [];

  write(): void {
    this.sendFrame(frameKinds.data, Uint8Array.of(this.sent.length));
    this.sent.push(this.sent.length);
  }

  reset(): void {
    this.sent.push("reset");
    this.detach(frameKinds.reset);
  }

  protected receive({ payload }: MeshFrame): boolean {
    return this.received.push(payload[0]) > 0;
  }

  protected abort(): void {
    this.received.push("reset");
  }
}

function createJoinedSide() {
  const [shared, bulk] = [new ManualLink(), new ManualLink()];
  const stream = new CountingStream(shared.asLink, 1);
  shared.stream = stream;
  bulk.stream = stream.join(bulk.asLink, 1);
  return { stream, shared, bulk };
}

t.test(
  "however the links interleave, all data arrives in order and before the reset",
  async (t) => {
    const isCorrect = (seed: number) => {
      const random = seededRandom(seed);
      const [a, b] = [createJoinedSide(), createJoinedSide()];
      const deliveries = (["shared", "bulk"] as const).flatMap((link) => [
        () => a[link].receiveFrom(b[link]),
        () => b[link].receiveFrom(a[link]),
      ]);
      const steps = [
        ...deliveries,
        () => a.stream.write(),
        () => b.stream.write(),
        () => a.stream.switchLink(),
      ];
      for (let i = randomBelow(random, 60); i > 0; i -= 1)
        steps[randomBelow(random, steps.length)]?.();
      const [from, to] = random.next() < 0.5 ? [a, b] : [b, a];
      from.stream.reset();
      const links = [a.shared, a.bulk, b.shared, b.bulk];
      while (links.some(({ sent }) => sent.length > 0))
        deliveries[randomBelow(random, deliveries.length)]?.();
      return (
        `${to.stream.received}` === `${from.stream.sent}` &&
        links.every(({ stream }) => stream === undefined)
      );
    };
    const seeds = Array.from({ length: 2_000 }, (_, i) => i + 1);
    t.equal(
      seeds.find((seed) => !isCorrect(seed)),
      undefined,
    );
  },
);

t.test("holding back more than the limit is a protocol violation", async (t) => {
  const { bulk } = createJoinedSide();
  const frame = { kind: frameKinds.data, stream: 1, payload: new Uint8Array(40_000) };
  t.strictSame([bulk.stream?.onFrame(frame), bulk.stream?.onFrame(frame)], [true, false]);
});
