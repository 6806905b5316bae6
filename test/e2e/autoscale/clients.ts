import { once } from "node:events";
import { Agent, createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";

/**
 * `clients.ts COUNT URL…`: runs COUNT HTTP clients that send one request each. With a count of 0,
 * each line of stdin sets the number of continuously requesting clients, until stdin closes.
 */

export type ClientResults = {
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
const results: ClientResults = { answered: 0, failures: [] };
let desiredClients = 0;

function request(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get(url, { agent }, (response) => {
      text(response).then(response.statusCode === 200 ? resolve : reject, reject);
    }).on("error", reject);
  });
}

async function client(number: number): Promise<void> {
  do {
    const askedAtMs = Date.now();
    try {
      const listensAtMs = Number(await request(urls[number % urls.length] ?? ""));
      results.first ??= { askedAtMs, listensAtMs, answeredAtMs: Date.now() };
      results.answered += 1;
    } catch (error) {
      results.failures.push(String(error));
      return;
    }
  } while (number < desiredClients);
}

/** The first request loads and compiles the HTTP client, which must not count as server latency. */
async function warmUp(): Promise<void> {
  await using own = createServer((_, response) => response.end("0")).listen(0, "127.0.0.1");
  await once(own, "listening");
  await request(`http://127.0.0.1:${(own.address() as AddressInfo).port}/`);
}

await warmUp();
const clients = Array.from({ length: Number(count) }, (_, number) => client(number));
for await (const line of clients.length > 0 ? [] : createInterface({ input: process.stdin })) {
  for (let number = desiredClients; number < Number(line); number += 1)
    clients.push(client(number));
  desiredClients = Number(line);
}
desiredClients = 0;
await Promise.all(clients);
process.stdout.write(JSON.stringify(results));
