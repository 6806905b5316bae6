/** Payload per packet at an MTU of 1,500. */
const segmentBytes = 1_448;
/** Ethernet, IP and TCP headers of a packet and of its acknowledgement. */
const packetBytes = 2 * 66;
/** Noise and Yamux framing. */
const framingBytes = 30;

/** Estimates the bytes on the wire. No two messages share a packet or an acknowledgement. */
export class WireMeter {
  readonly bytes = { gossip: 0, raft: 0, requests: 0, streams: 0 };
  readonly messages = { gossip: 0, raft: 0, requests: 0, streams: 0 };

  count(kind: keyof WireMeter["bytes"], payloadBytes: number): void {
    this.messages[kind] += 1;
    const framed = payloadBytes + framingBytes;
    this.bytes[kind] += framed + Math.ceil(framed / segmentBytes) * packetBytes;
  }

  /** Counts a request or a response, with its half of opening and closing a stream. */
  countUnary(protocol: string, body: Uint8Array): void {
    this.count("requests", `/multistream/1.0.0\n${protocol}\n`.length);
    this.count("requests", body.length);
    this.count("requests", 0);
  }
}
