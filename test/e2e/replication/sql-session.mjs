// A minimal SQL client, which never retries or reconnects behind a test's back.

export function postgresFrame(type, body) {
  const length = Buffer.alloc(4);
  length.writeInt32BE(body.length + 4);
  return Buffer.concat([Buffer.from(type), length, Buffer.from(body)]);
}

export const postgresGreeting = postgresFrame("", "\0\x03\0\0user\0postgres\0\0");
/** ReadyForQuery, outside a transaction. */
export const postgresEnd = "Z\0\0\0\x05I";

/** Returns a function that sends a message, and reads the response up to `end`. */
export function openSession(socket, end) {
  const chunks = socket.setEncoding("latin1")[Symbol.asyncIterator]();
  return async (message) => {
    socket.write(message);
    let response = "";
    while (!response.endsWith(end)) {
      const { value, done } = await chunks.next();
      if (done) throw new Error("closed");
      response += value;
    }
    return response;
  };
}
