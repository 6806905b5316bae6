import { once } from "node:events";
import t from "tap";
import { maxForwardDelayMs } from "../../src/transport/broadcast-settings.ts";
import { forwardWithJitter } from "../../src/transport/io/gossip-forwarding.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { newHost } from "./real-nodes.ts";

t.test("a message is delivered at once, and only its first forwarding is delayed", async (t) => {
  const [a, b, c] = await Promise.all([newHost(t), newHost(t), newHost(t)]);
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  const forwarded: number[] = [];
  for (const [
    hop,
    {
      services: { pubsub },
    },
  ] of [a, b, c].entries()) {
    const report = pubsub.reportMessageValidationResult.bind(pubsub);
    pubsub.reportMessageValidationResult = (...args) => {
      forwarded.push(hop);
      report(...args);
    };
    forwardWithJitter(pubsub, { clock, random: { next: () => 0.5 }, signal });
    pubsub.subscribe("news");
  }
  for (const peer of [a, c]) {
    const events = [
      once(b.services.pubsub, "gossipsub:graft"),
      once(peer.services.pubsub, "subscription-change"),
    ];
    await b.services.identify.identify(await b.dial(peer.getMultiaddrs()));
    await Promise.all(events);
  }
  const [atB, atC] = [b, c].map(({ services }) => once(services.pubsub, "message"));
  await a.services.pubsub.publish("news", Uint8Array.of(1));
  await atB;
  await clock.advance(maxForwardDelayMs(0) / 2 - 1);
  t.strictSame(forwarded, []);
  await clock.advance(1);
  await atC;
  t.strictSame(forwarded, [1, 2]);

  for (const byte of [2, 3]) {
    const received = once(b.services.pubsub, "message");
    await a.services.pubsub.publish("news", Uint8Array.of(byte));
    await received;
  }
  const countAtB = () => forwarded.filter((hop) => hop === 1).length;
  await clock.advance(maxForwardDelayMs(0) / 2);
  t.equal(countAtB(), 2, "a message waits longer while another one waits");
  await clock.advance(maxForwardDelayMs(0) / 2);
  t.equal(countAtB(), 3);
});
