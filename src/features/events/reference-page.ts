import { describeEventReason, eventReasons } from "./reasons.ts";

/** Renders `docs/reference/events.md` from the table of event reasons. */
export function renderEventReference(): string {
  const rows = Object.entries(eventReasons).map(
    ([reason, info]) => `| \`${reason}\` | ${info.type} | ${describeEventReason(info)} |\n`,
  );
  return `# Events

\`skein events\` and \`GET /v1/events\` list the cluster's events. Each has these fields:

| Field | Meaning |
|---|---|
| \`time\` | By the clock of the node that observed it or proposed the change |
| \`type\` | \`Normal\`, or \`Warning\` if it may need action |
| \`reason\` | One of the reasons below. Later versions may add more |
| \`object\` | \`task/NAMESPACE/NAME\`, \`service/NAMESPACE/NAME\`, \`volume/[NAMESPACE/]NAME\`, \`node/NAME\` or \`cluster\` |
| \`node\` | The node where it happened |
| \`message\` | Human-readable text, which may change |
| \`failure\`, \`pending\` | The [reason code and fields](reasons.md) of the failure or the wait that the message quotes |
| \`revision\` | The service's revision |
| \`index\` | The Raft index of the change, or the observing node's applied index |
| \`isAgreed\` | True for a committed change, which every node records. False for one node's observation |
| \`by\` | The actor who requested the change, if any |
| \`id\` | Identifies the event, whichever node is queried |

\`GET /v1/events\` takes \`object\`, \`reason\` (comma-separated), \`type\`, \`namespace\`, \`since\`, \`until\` and \`limit\`. It returns \`events\` (oldest first), \`unreachable\` (nodes whose observed events are missing) and \`isCut\` (older events were omitted). \`GET /v1/watch/events\` streams the same documents, one per line. \`GET /v1/why-then?object=web.2&at=TIME\` returns the state at a past time.

| Reason | Type | Meaning |
|---|---|---|
${rows.join("")}`;
}
