// Lists, reads and repairs the files of an event journal.

import { readdir, readFile, truncate } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { decodeLine, type JournalRecord } from "./journal-line.ts";

const namePattern = /^(\d{8})\.events$/;
/** The reader yields to the event loop after this many lines. */
const linesPerBatch = 100;
const newline = 0x0a;

/** Returns the numbers of a journal's files, oldest first. */
export async function listJournalFiles(directory: string): Promise<readonly number[]> {
  const numbers = (await readdir(directory)).flatMap((name) => {
    const match = namePattern.exec(name);
    return match === null ? [] : [Number(match[1])];
  });
  return numbers.sort((a, b) => a - b);
}

export function journalFilePath(directory: string, number: number): string {
  return join(directory, `${String(number).padStart(8, "0")}.events`);
}

/** Yields a file's records in batches. A corrupt line is undefined. */
export async function* readRecords(
  path: string,
): AsyncIterable<readonly (JournalRecord | undefined)[]> {
  const data = await readFile(path);
  let batch: (JournalRecord | undefined)[] = [];
  let from = 0;
  // Bytes after the last newline are an unfinished write.
  for (let end = data.indexOf(newline); end >= 0; end = data.indexOf(newline, from)) {
    batch.push(readLine(data.toString("utf8", from, end)));
    from = end + 1;
    if (batch.length < linesPerBatch) continue;
    yield batch;
    batch = [];
    await setImmediate();
  }
  yield batch;
}

/** Truncates an unfinished last line. */
export async function truncateTornTail(path: string): Promise<void> {
  const data = await readFile(path);
  const wholeBytes = data.lastIndexOf(newline) + 1;
  if (wholeBytes < data.byteLength) await truncate(path, wholeBytes);
}

function readLine(line: string): JournalRecord | undefined {
  try {
    return decodeLine(line);
  } catch {
    return undefined;
  }
}
