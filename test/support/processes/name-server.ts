/** A name server for tests. It knows only IPv4 addresses. */

/** An address, the code of a failure, or undefined for silence. */
export type Reaction = string | undefined;

const codes = { SERVFAIL: 2, NXDOMAIN: 3, REFUSED: 5 };

/** Returns the name and the type of a question (RFC 1035, 4.1), and the reply for it. */
export function replyTo(question: Buffer, react: (name: string) => Reaction) {
  const labels: string[] = [];
  let at = 12;
  for (; question[at] !== 0; at += question[at]! + 1)
    labels.push(question.toString("latin1", at + 1, at + 1 + question[at]!));
  const [name, isIpv4] = [labels.join(".").toLowerCase(), question.readUInt16BE(at + 1) === 1];
  const reaction = react(name);
  if (reaction === undefined) return { name, isIpv4, reply: undefined };
  const code = codes[reaction as keyof typeof codes] ?? 0;
  const record =
    code === 0 && isIpv4 ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...reaction.split(".").map(Number)] : [];
  const head = [
    ...question.subarray(0, 2),
    0x81,
    0x80 | code,
    0,
    1,
    0,
    record.length > 0 ? 1 : 0,
    0,
    0,
    0,
    0,
  ];
  return { name, isIpv4, reply: Buffer.from([...head, ...question.subarray(12, at + 5), ...record]) };
}

export async function nameServer(
  react: (name: string) => Reaction,
  { delayMs = 0, hostname = "127.0.0.1", port = 0 } = {},
) {
  /** The questions, each as "A name" or "AAAA name". */
  const asked: string[] = [];
  const socket = await Bun.udpSocket({
    hostname,
    port,
    socket: {
      data(own, question, fromPort, from) {
        const { name, isIpv4, reply } = replyTo(question, react);
        asked.push(`${isIpv4 ? "A" : "AAAA"} ${name}`);
        if (reply !== undefined)
          setTimeout(() => {
            try {
              own.send(reply, fromPort, from);
            } catch {
              // The question was cancelled, or the test is over.
            }
          }, delayMs);
      },
      // The reply to a question that was cancelled finds a closed port.
      error() {},
    },
  });
  return { asked, address: `${hostname}:${socket.port}`, [Symbol.dispose]: () => socket.close() };
}
