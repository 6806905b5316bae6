import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import dns, { type Packet } from "dns-packet";
import { neighbour } from "../test-hosts.ts";
import { outsideNames, wildcard } from "./outside.ts";

/** The upstream DNS server of the test hosts. It never forwards, and prints each queried name. */

const noSuchName = 3;
const datagramMaxBytes = 512;

function respond({ id, questions = [] }: Packet): Packet & { readonly flags: number } {
  const { name = "", type } = questions[0] ?? {};
  console.log(name);
  const found = name.endsWith(`.${wildcard.domain}`)
    ? [wildcard.address]
    : outsideNames.get(name.toLowerCase());
  const answers = type === "A" ? found?.map((data) => ({ type, name, ttl: 60, data })) : [];
  const flags = dns.RECURSION_DESIRED | dns.RECURSION_AVAILABLE | (found ? 0 : noSuchName);
  return { type: "response", id, flags, questions, answers };
}

const udp = createSocket("udp4", (question, { port, address }) => {
  const full = respond(dns.decode(question));
  const truncated = { ...full, flags: full.flags | dns.TRUNCATED_RESPONSE, answers: [] };
  udp.send(
    dns.encode(dns.encodingLength(full) > datagramMaxBytes ? truncated : full),
    port,
    address,
  );
});

const tcp = createServer((socket) => {
  let unread = Buffer.alloc(0);
  socket.on("error", () => socket.destroy());
  socket.on("data", (chunk: Buffer) => {
    unread = Buffer.concat([unread, chunk]);
    while (unread.length >= 2 && unread.length >= 2 + unread.readUInt16BE()) {
      socket.write(dns.streamEncode(respond(dns.decode(unread.subarray(2)))));
      unread = unread.subarray(2 + unread.readUInt16BE());
    }
  });
});

await once(udp.bind(53, neighbour.address), "listening");
await once(tcp.listen(53, neighbour.address), "listening");
console.log("listens");
