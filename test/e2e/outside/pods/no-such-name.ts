/** A name server on loopback that knows no name, as that of Kubernetes answers for a pod that does not exist. */
const [isAnswer, noSuchName] = [0x80, 0x83];

await Bun.udpSocket({
  hostname: "127.0.0.2",
  port: 53,
  socket: {
    data(socket, question, port, address) {
      question[2] |= isAnswer;
      question[3] = noSuchName;
      try {
        socket.send(question, port, address);
      } catch (error) {
        // An earlier answer has met a closed port. The asker repeats its question.
        console.log(error.message);
      }
    },
    // The kernel may report that closed port to a read instead, which ends the process if nothing handles it.
    error: () => {},
  },
});
console.log("listening");
