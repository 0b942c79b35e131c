/** Throws in a later turn of the event loop, after the server has started, like a failed assertion in a server. */
const { KVRAFT_THROW: how } = process.env;
const { stderr } = process;
const write = stderr.write.bind(stderr);

function fail(): void {
  if (how === "exception") throw new Error("thrown on purpose");
  void Promise.reject(new Error("thrown on purpose"));
}

stderr.write = ((text: string) => {
  if (text.includes("listens on")) setTimeout(fail, 10);
  return write(text);
}) as typeof stderr.write;
