import { type Check, m2, m3 } from "./stack.ts";

export const sensors: Check = async (t, stack) => {
  const heating = `mosquitto_sub -L mqtt://home:example@${m3}/heating -C 1 -W 2`;
  const measure = `mosquitto_pub -L mqtt://home:example@${m2}/temperature -m 17`;
  await stack.up();
  await stack.expectOutput(`! ${measure} 2>&1`, "not authorised");

  const addUser = ["mosquitto_passwd", "-b", "/mosquitto/config/passwords", "home", "example"];
  await stack.skein("exec", "mosquitto", ...addUser);
  await stack.skein("restart", "mosquitto");
  await stack.expectOutput(`${measure}; ${heating}`, "on at 17");

  // The user added in the container survives a local change to a neighbouring file.
  stack.edit("mosquitto/config/mosquitto.conf", "persistence true", "$&\nlog_type all");
  await stack.up();
  await stack.expectOutput(heating, "on at 17");
  const log = await stack.skein("exec", "mosquitto", "cat", "/mosquitto/log/mosquitto.log");
  t.match(log, /not authorised.*Received SUBSCRIBE/s, "the log spans the old and the new settings");
};
