import { render } from "preact";
import { BareClient } from "../../api/index.ts";
import { messageOf } from "../../kernel/index.ts";
import { fetchTransport } from "./fetch-transport.ts";
import { signInWithTicket, storedKey } from "./session.ts";

await signInWithTicket();
const client = new BareClient(fetchTransport(storedKey() ?? ""));
const text = await client
  .call("status", { signal: AbortSignal.timeout(10_000) })
  .then(({ tasks }) => `${tasks.running} of ${tasks.desired} tasks run`, messageOf);
render(<h1>{text}</h1>, document.body);
