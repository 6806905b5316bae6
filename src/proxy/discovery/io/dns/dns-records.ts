// Encodes and decodes DNS answer records, with name compression.

import packet, { type Answer } from "dns-packet";
import {
  type DnsMessage,
  type DnsQuestion,
  headerBytes,
  pointerTo,
  readMessage,
  recordFieldsBytes,
  writeMessage,
} from "./dns-message.ts";

/** Returns the same question for another name. Throws if the name is invalid. */
export function renameQuestion(question: DnsQuestion, name: string): DnsQuestion {
  const bytes = packet.encode({ questions: [{ name, type: "A" }] });
  question.bytes.subarray(-4).copy(bytes, bytes.length - 4);
  const other = readMessage(bytes)?.question;
  if (other === undefined) throw new Error(`"${name}" is not a valid DNS name`);
  return other;
}

/** Decodes the answers of a message, expanding compressed names. Throws if they are malformed. */
export function readAnswers(message: DnsMessage): readonly Answer[] {
  const sections = message.sections?.slice(0, 1);
  return packet.decode(writeMessage({ ...message, sections })).answers ?? [];
}

/** Encodes answers. Each name is a pointer into the question or into the CNAME that led to it. */
export function writeAnswers(question: DnsQuestion, answers: readonly Answer[]): readonly Buffer[] {
  const pointers = new Map([[question.name.toLowerCase(), pointerTo(headerBytes)]]);
  let at = headerBytes + question.bytes.length;
  return answers.map((answer) => {
    const nameless = encodeRecord({ ...answer, name: "." }).subarray(1);
    const pointer = pointers.get(answer.name.toLowerCase());
    const record =
      pointer === undefined ? encodeRecord(answer) : Buffer.concat([pointer, nameless]);
    at += record.length;
    if (answer.type === "CNAME") {
      pointers.set(answer.data.toLowerCase(), pointerTo(at - nameless.length + recordFieldsBytes));
    }
    return record;
  });
}

function encodeRecord(answer: Answer): Buffer {
  return packet.encode({ answers: [answer] }).subarray(headerBytes);
}
