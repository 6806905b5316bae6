import { once } from "node:events";
import { createServer } from "node:http";
import type { PageSetup } from "../transcripts/setup.ts";

/** An address of the testbed that no node uses. */
const receiverHost = "10.0.0.9";

const shop = `
services:
  web: {image: "example/web:1"}
  worker: {image: "example/worker:1"}
`;

/** Stands in for Slack and for the external monitor. It ends with the testbed. */
async function startReceiver(): Promise<void> {
  const server = createServer((_request, response) => response.end("ok"));
  await once(server.listen(80, receiverHost), "listening");
}

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/monitoring.md",
    files: {
      "compose.yaml": shop,
      "slack-url.txt": `http://${receiverHost}/slack\n`,
      "ping-url.txt": `http://${receiverHost}/ping\n`,
    },
    simulate: {
      program: ({ request, print, exit }) => {
        if (!request.name.includes("worker")) return;
        print("stderr", "DATABASE_URL is not set");
        exit(1);
      },
    },
    before: [startReceiver, "skein up --no-wait"],
    rules: [{ command: /^skein notify add /, before: ["skein rm shop/worker"] }],
  },
];
