import { once } from "node:events";
import { Agent, createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";

/**
 * `clients.ts COUNT URL…`: runs COUNT HTTP clients that send one request each. With a count of 0,
 * each line of stdin sets the number of continuously requesting clients, until stdin closes.
 */

export type Tally = {
  answered: number;
  readonly failures: string[];
  /** Wall-clock times of the first request. */
  first?: {
    readonly askedAtMs: number;
    readonly listensAtMs: number;
    readonly answeredAtMs: number;
  };
};

const [count, ...urls] = process.argv.slice(2);
const agent = new Agent({ keepAlive: true });
const tally: Tally = { answered: 0, failures: [] };
let wanted = 0;

function ask(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get(url, { agent }, (answer) => {
      text(answer).then(answer.statusCode === 200 ? resolve : reject, reject);
    }).on("error", reject);
  });
}

async function client(number: number): Promise<void> {
  do {
    const askedAtMs = Date.now();
    try {
      const listensAtMs = Number(await ask(urls[number % urls.length] ?? ""));
      tally.first ??= { askedAtMs, listensAtMs, answeredAtMs: Date.now() };
      tally.answered += 1;
    } catch (error) {
      tally.failures.push(String(error));
      return;
    }
  } while (number < wanted);
}

/** The first request loads and compiles the HTTP client, which must not count as server latency. */
async function warmUp(): Promise<void> {
  await using own = createServer((_, answer) => answer.end("0")).listen(0, "127.0.0.1");
  await once(own, "listening");
  await ask(`http://127.0.0.1:${(own.address() as AddressInfo).port}/`);
}

await warmUp();
const clients = Array.from({ length: Number(count) }, (_, number) => client(number));
for await (const line of clients.length > 0 ? [] : createInterface({ input: process.stdin })) {
  for (let number = wanted; number < Number(line); number += 1) clients.push(client(number));
  wanted = Number(line);
}
wanted = 0;
await Promise.all(clients);
process.stdout.write(JSON.stringify(tally));
