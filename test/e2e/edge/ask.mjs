// Sends each request over HTTP/1.1 and HTTP/2, plainly and as a WebSocket, with its path unchanged.
// Prints the distinct results of each: the first message of the service, or else status and location.
import { once } from "node:events";
import { connect } from "node:http2";
import { get } from "node:https";
import { text } from "node:stream/consumers";

const version = { "sec-websocket-version": "13" };
const upgrade = {
  ...version,
  connection: "upgrade",
  upgrade: "websocket",
  "sec-websocket-key": Buffer.alloc(16).toString("base64"),
};

async function readShortMessage(stream) {
  let frame = Buffer.alloc(0);
  for await (const chunk of stream) {
    frame = Buffer.concat([frame, chunk]);
    if (frame.length >= 2 + frame[1]) break;
  }
  return frame.toString("utf8", 2);
}

const describeDenial = (status, { location = "" }) => `${status} ${location}`.trim();

async function overHttp1({ address, host, path, headers }, isSocket) {
  const all = { host, ...headers, ...(isSocket && upgrade) };
  const request = get({
    host: address,
    path,
    headers: all,
    rejectUnauthorized: false,
    agent: false,
  });
  try {
    const [response, socket] = await new Promise((resolve, reject) => {
      request.on("error", reject).on("response", (plain) => resolve([plain]));
      request.on("upgrade", (switched, upgraded, head) => {
        upgraded.unshift(head);
        resolve([switched, upgraded]);
      });
    });
    if (socket) return await readShortMessage(socket);
    if (response.statusCode === 200 && !isSocket) return await text(response);
    return describeDenial(response.statusCode, response.headers);
  } finally {
    request.destroy();
  }
}

async function overHttp2({ address, host, path, headers }, isSocket) {
  const session = connect(`https://${address}`, { servername: host, rejectUnauthorized: false });
  try {
    await once(session, "remoteSettings");
    const tunnel = { ...version, ":method": "CONNECT", ":protocol": "websocket" };
    const stream = session.request({
      ":authority": host,
      ":path": path,
      ...headers,
      ...(isSocket && tunnel),
    });
    const [response] = await once(stream, "response");
    if (response[":status"] !== 200) return describeDenial(response[":status"], response);
    return await (isSocket ? readShortMessage(stream) : text(stream));
  } finally {
    session.destroy();
  }
}

const results = [];
for (const request of JSON.parse(process.argv[2])) {
  const attempts = [overHttp1, overHttp2].flatMap((send) => [
    send(request, false),
    send(request, true),
  ]);
  const answers = await Promise.all(attempts.map((attempt) => attempt.catch(String)));
  results.push([...new Set(answers)].join(" | "));
}
console.log(JSON.stringify(results));
