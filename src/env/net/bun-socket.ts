import type { SocketHandler as RawHandler, Socket as RawSocket } from "bun";
import { isIp, withoutFinalDot } from "../../address/address.ts";
import { type Bytes, concatBytes, emptyBytes } from "../../lib/bytes.ts";
import { ParsedCertificate } from "../crypto/parsed-certificate.ts";
import { revocationProblemOf } from "../crypto/presented-chain.ts";
import {
  beginsSsl3,
  beginsTls,
  type Certificate,
  type HandshakeFailure,
  hasFirstRecord,
  type NamedContext,
  ssl3Alert,
  type TlsContext,
  tlsStartBytes,
} from "../crypto/tls.ts";
import {
  certificateProblemOf,
  handshakeFailureOf,
  otherHostFailure,
  protocolProblemOf,
} from "../crypto/tls-problems.ts";
import { whyClosed } from "../error-code.ts";
import { libc } from "../libc.ts";
import { setImmediate } from "../real-timers.ts";
import { isCertifiedAddress } from "./certified-address.ts";
import { reportEnding } from "./endings.ts";
import { type Handshake, runHandshake } from "./handshake-budget.ts";
import { keepAliveMs, type Socket, type SocketHandler } from "./net.ts";

export type SocketEvents = Pick<BunSocket, "onData" | "onDrain" | "onEnd" | "onHandshake" | "onClose">;

/**
 * No-op callbacks for a TCP socket that was upgraded to TLS. Bun still fires its events, but only those of the new TLS
 * socket matter.
 */
const ignored: SocketEvents = { onData() {}, onDrain() {}, onEnd() {}, onHandshake() {}, onClose() {} };

/** The callbacks for Bun's native sockets. Each passes its event to the BunSocket of the connection. */
export const events: RawHandler<SocketEvents> = {
  binaryType: "uint8array",
  data: (raw, bytes) => raw.data?.onData(bytes),
  drain: (raw) => raw.data?.onDrain(),
  end: (raw) => raw.data?.onEnd(),
  handshake: (raw, isComplete, error) => raw.data?.onHandshake(isComplete, error),
  close: (raw, error) => raw.data?.onClose(error),
};

/** IPPROTO_TCP and TCP_KEEPINTVL of Linux. */
const [tcpLevel, probeIntervalOption] = [6, 5];
/** Bun's `setKeepAlive` makes 10 probes, 1 s apart. With this many seconds between them, they last 150 s. */
const probeInterval = new Int32Array([15]);
/** Where the interval cannot be set, the probes begin so late that an outage rarely meets them. */
const rareKeepAliveMs = 150_000;

/** Far more than any first flight of TLS. */
const earlyBytesMax = 64 * 1024;

/** One TCP connection, which follows the rules of `Socket` in net.ts. */
export class BunSocket implements Socket {
  readonly remote: string;
  isEncrypted = false;
  isNamed = false;
  protocol: string | undefined = undefined;
  certificate: Certificate | undefined = undefined;
  #raw: RawSocket<SocketEvents>;
  /** While TLS is being detected or negotiated, received bytes go to this function instead of `#handler`. */
  #intercept: ((bytes: Bytes) => void) | undefined = undefined;
  /** The callback for the result of the TLS handshake in progress. Undefined if there is none. */
  #handshakeEnded: ((isComplete: boolean, error: unknown) => void) | undefined = undefined;
  /** The handshake of an accepted connection, which may still wait for its time. */
  #waiting: Handshake | undefined = undefined;
  #handler: SocketHandler | undefined;
  /** Whether `terminate` was called. After that, the only handler method that is still called is `closed`. */
  #isTerminated = false;
  /**
   * True during a call into the native socket (`#raw`). If the connection closes during that call, the `closed` callback is
   * deferred to a later iteration of the event loop, to avoid reentrancy.
   */
  #isInside = false;
  /** Whether a write has failed because the connection is broken. */
  #isLost = false;
  #isShutDown = false;
  /**
   * True after a partial `write`, until the next `drain`. Used to filter out the extra `drain` events that Bun fires with
   * TLS, which the handler would mistake for proof that the peer is reading.
   */
  #owesDrain = false;

  constructor(raw: RawSocket<SocketEvents>, nameless = "a peer that is gone") {
    this.#raw = raw;
    raw.data = this;
    raw.setKeepAlive(true, keepAliveMs);
    // `remoteAddress` is undefined when the other side has already reset the connection. Bun's types do not say so.
    const host: string | undefined = raw.remoteAddress;
    if (!host) this.remote = nameless;
    else this.remote = host.includes(":") ? `[${host}]:${raw.remotePort}` : `${host}:${raw.remotePort}`;
  }

  opened(accept: (socket: Socket) => SocketHandler): void {
    this.#handler = accept(this);
  }

  outlastOutages(): void {
    // Bun's types omit the descriptor.
    const { fd } = this.#raw as RawSocket<SocketEvents> & { readonly fd: number };
    if (libc()?.setsockopt(fd, tcpLevel, probeIntervalOption, probeInterval, probeInterval.byteLength) !== 0)
      this.#raw.setKeepAlive(true, rareKeepAliveMs);
  }

  write(bytes: Bytes, from = 0, to = bytes.length): number {
    if (this.#isTerminated) return -1;
    this.#isInside = true;
    const count = this.#raw.write(bytes, from, to - from);
    this.#isInside = false;
    // A failed write means that the connection is broken. Resume the socket so that its close event arrives: Bun does not
    // fire that event while a socket is paused.
    if (count < 0 && !this.#isLost) {
      this.#isLost = true;
      this.#raw.resume();
    }
    if (count < to - from) this.#owesDrain = true;
    return count;
  }

  shutdown(): void {
    if (this.#isTerminated) return;
    this.#isShutDown = true;
    this.#dropWaiting();
    this.#isInside = true;
    this.#raw.shutdown();
    this.#isInside = false;
  }

  terminate(): void {
    if (this.#isTerminated) return;
    this.#isTerminated = true;
    this.#dropWaiting();
    this.#isInside = true;
    this.#raw.terminate();
    this.#isInside = false;
  }

  pause(): void {
    if (!this.#isTerminated && !this.#isLost) this.#raw.pause();
  }

  resume(): void {
    if (!this.#isTerminated) this.#raw.resume();
  }

  startTls(context: TlsContext, host: string, done: (failure?: HandshakeFailure) => void): void {
    const rejectUnauthorized = !context.insecureSkipVerify;
    this.#handshakeEnded = (isComplete, error) => {
      // Bun reports a failed handshake if the certificate has the wrong host name, even when verification is off. To work
      // around this, accept the connection if verification is off and the server's certificate has arrived.
      const isAccepted = rejectUnauthorized
        ? isComplete && this.#raw.authorized
        : isComplete || Boolean(this.#raw.getPeerX509Certificate());
      if (!isAccepted) return done(handshakeFailureOf(error, host));
      // Bun's own check of the host accepts a common name, and knows the host only if it is sent as the server name.
      const x509 = this.#raw.getPeerX509Certificate();
      if (rejectUnauthorized && !(x509 && new ParsedCertificate(x509).covers(host)))
        return done(otherHostFailure(host));
      const problem = rejectUnauthorized ? revocationProblemOf(this.#raw, context) : undefined;
      if (problem !== undefined) return done({ text: `its certificate ${problem}`, isRefusal: true });
      this.#secured(context);
      done();
    };
    // The server name must not be an IP address (RFC 6066, section 3). Without "", Bun would send the dialled address.
    this.#upgrade(context, { serverName: isIp(host) ? "" : withoutFinalDot(host), rejectUnauthorized }, {});
  }

  hearRejected(): void {
    this.#intercept = undefined;
  }

  acceptTls(
    usual: TlsContext,
    rejected: (text: string, canHear?: boolean) => void,
    protocols?: readonly string[],
    named?: NamedContext,
  ): void {
    let first = emptyBytes;
    this.#intercept = (bytes) => {
      first = concatBytes([first, bytes]);
      const isSsl3 = beginsSsl3(first);
      if (first.length < tlsStartBytes || isSsl3 === undefined) return;
      if (isSsl3) return this.#refuseSsl3();
      if (named !== undefined && beginsTls(first) && !hasFirstRecord(first)) return;
      this.#intercept = undefined;
      if (!beginsTls(first)) return this.onData(first);
      // `upgradeTLS` has no callback for the server name. The name is plain text in the first record.
      this.isNamed = named !== undefined && Buffer.from(first).includes(named.serverName);
      const context = this.isNamed ? named!.context : usual;
      this.#handshakeEnded = (isComplete, error) => {
        if (isComplete) this.protocol = this.#raw.alpnProtocol || undefined;
        const problem = isComplete ? this.#problemOfDialler(context, error) : protocolProblemOf(error);
        if (problem !== undefined) rejected(problem, isComplete);
        else if (context.rules.verify === "address") this.#checkAddress(context, rejected);
        else this.#secured(context);
      };
      // Turn off Bun's own certificate check (`rejectUnauthorized`), and let `#problemOfDialler` check the certificate. Bun
      // would disconnect a rejected client before this server can tell it why.
      const rules = {
        requestCert: context.options.requestCert,
        rejectUnauthorized: false,
        ...(protocols &&
          !this.isNamed && {
            ALPNProtocols: Buffer.from(
              protocols.map((name) => String.fromCharCode(name.length) + name).join(""),
            ),
          }),
      };
      // A client sends little or nothing before it has an answer.
      this.#intercept = (more) => {
        first = concatBytes([first, more]);
        if (first.length > earlyBytesMax) this.terminate();
      };
      this.#waiting = { run: () => this.#upgrade(context, rules, { isServer: true, initialData: first }) };
      runHandshake(this.#waiting);
    };
  }

  /**
   * Upgrades `#raw` to TLS. `side` holds the server-side options of `upgradeTLS`, which Bun supports (its node:tls uses
   * them) but omits from its type declarations.
   */
  #upgrade(context: TlsContext, rules: Bun.TLSOptions, side: { isServer?: true; initialData?: Bytes }): void {
    const tls = { ...rules, secureContext: context.secureContext.context };
    const ended = this.#handshakeEnded;
    this.#dropWaiting();
    this.#intercept = () => {};
    // Bun may report a failed handshake synchronously, inside `upgradeTLS`. Defer the callback to avoid reentrancy.
    const fail = (error: unknown) => void setImmediate(() => ended?.(false, error));
    this.#handshakeEnded = (_, error) => fail(error);
    this.#isInside = true;
    try {
      this.#raw.data = ignored;
      this.#raw = this.#raw.upgradeTLS<SocketEvents>({
        data: this,
        tls,
        socket: events,
        ...side,
      })[1];
      this.#handshakeEnded &&= ended;
    } catch (error) {
      this.#raw.data = this;
      this.onHandshake(false, error);
    }
    this.#isInside = false;
  }

  /** A health check takes the alert as a sign of life, and then closes the connection. So nothing is logged. */
  #refuseSsl3(): void {
    this.#intercept = () => {};
    this.write(ssl3Alert);
    this.shutdown();
  }

  #dropWaiting(): void {
    if (this.#waiting !== undefined) this.#waiting.run = undefined;
    this.#waiting = undefined;
  }

  #problemOfDialler(context: TlsContext, error: unknown): string | undefined {
    const { clientAuth } = context;
    if (clientAuth === "none") return undefined;
    if (this.#raw.getPeerX509Certificate()) {
      const problem = this.#raw.authorized
        ? revocationProblemOf(this.#raw, context)
        : certificateProblemOf(error);
      return problem && `the certificate of the dialling side ${problem}`;
    }
    if (clientAuth === "optional") return undefined;
    return "this port requires a certificate, and none was shown; give the client --cert and --key";
  }

  /** Holds the data back until the certificate is known to be for the address of the other side. */
  #checkAddress(context: TlsContext, rejected: (text: string) => void): void {
    const ip = (this.#raw.remoteAddress ?? "").replace(/^::ffff:(?=[\d.]+$)/, "");
    const early: Bytes[] = [];
    const conclude = (isCertified: boolean): void => {
      if (this.#isTerminated || this.#handler === undefined) return;
      this.#intercept = () => {};
      if (early.length > 0) this.resume();
      if (!isCertified)
        return rejected(
          `the certificate of the dialling side is not for its address ${ip}; issue one that is`,
        );
      this.#secured(context);
      for (const bytes of early) this.onData(bytes);
    };
    const verdict = isCertifiedAddress(new ParsedCertificate(this.#raw.getPeerX509Certificate()), ip);
    if (typeof verdict === "boolean") return conclude(verdict);
    this.#intercept = (bytes) => {
      early.push(bytes);
      this.pause();
    };
    void verdict.then(conclude);
  }

  #secured(context: TlsContext): void {
    const x509 = this.#raw.authorized ? this.#raw.getPeerX509Certificate() : undefined;
    this.certificate = x509 ? new ParsedCertificate(x509, context) : undefined;
    this.isEncrypted = true;
    this.#intercept = undefined;
  }

  onHandshake(isComplete: boolean, error: unknown): void {
    const ended = this.#handshakeEnded;
    this.#handshakeEnded = undefined;
    if (!this.#isTerminated && !this.#isShutDown) ended?.(isComplete, error);
  }

  onData(bytes: Bytes): void {
    if (this.#isTerminated) return;
    if (this.#intercept === undefined) this.#handler?.data(bytes);
    else this.#intercept(bytes);
  }

  onDrain(): void {
    if (this.#isTerminated || !this.#owesDrain) return;
    this.#owesDrain = false;
    this.#handler?.drain();
  }

  onEnd(): void {
    this.#dropWaiting();
    reportEnding(() => this.#isTerminated || this.#handler?.ended());
  }

  onClose(error: Error | undefined): void {
    this.#dropWaiting();
    // Report the close later if the handler is not set yet, or if this event fired inside a call such as `write`
    // (`#isInside`). The handler must not run during such a call.
    const report = (): void => reportEnding(() => this.#closed(error));
    if (this.#isInside || this.#handler === undefined) setImmediate(report);
    else report();
  }

  #closed(error: Error | undefined): void {
    const handler = this.#handler;
    this.#handler = undefined;
    handler?.closed(whyClosed(error));
  }
}
