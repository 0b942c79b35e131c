import type { Clock } from "../../env/clock.ts";
import type { Connection } from "../../rpc/connection.ts";
import type { Frame } from "../../rpc/frame.ts";
import { method } from "../../rpc/method.ts";
import type { RequestProcessor } from "../../service/request-processor.ts";
import type { MemberServices } from "../../service/services.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { ClientRequests } from "./client-requests.ts";
import { type ConnectionInfo, type SeriesByMethod, seriesByMethod } from "./connection-info.ts";
import { DirtyConnections } from "./dirty-connections.ts";
import { type DispatcherOptions, dispatchCall } from "./dispatch.ts";
import type { Forwarder } from "./forwarder.ts";
import { adminHandlersOf } from "./handlers.ts";
import { Replies } from "./replies.ts";
import { type EachClient, UnauthenticatedClients } from "./unauthenticated-clients.ts";
import { WatchRequests } from "./watch-requests.ts";

export interface NativeRequestsOptions {
  readonly clock: Clock;
  /** Makes the Raft driver run in this event loop iteration. The replies are sent at the end of that run. */
  readonly scheduleIteration: () => void;
  readonly service: RequestProcessor;
  readonly forwarder: Forwarder;
  readonly services: MemberServices;
  readonly refusalOfLevel: DispatcherOptions["refusalOfLevel"];
  /** The highest feature level that this node supports. */
  readonly level: FeatureLevel;
  readonly statusJson: () => string;
  readonly eachClient: EachClient;
}

/**
 * The native protocol of one member.
 *
 *     a request --> ClientRequests --> RequestProcessor, or WatchRequests, or dispatchCall --> its handler
 *     an answer --> Replies --> its connection, at the end of the iteration
 */
export class NativeRequests {
  readonly series: SeriesByMethod;
  readonly strangers: UnauthenticatedClients;
  readonly #options: NativeRequestsOptions;
  readonly #clients: ClientRequests;
  readonly #watches: WatchRequests;
  readonly #dirty: DirtyConnections;

  constructor(options: NativeRequestsOptions) {
    this.#options = options;
    const { clock, service, services } = options;
    const { meter, status } = services;
    const markDirty = (connection: Connection<ConnectionInfo>) => this.#dirty.mark(connection);
    this.series = seriesByMethod(meter.byProtocol.get("native")!);
    this.#dirty = new DirtyConnections(options.scheduleIteration);
    const replies = new Replies(meter, status, this.#dirty);
    this.strangers = new UnauthenticatedClients(clock, service.authorizer, replies);
    this.#watches = new WatchRequests({ watches: service.watches, replies, freshness: status, markDirty });
    const dispatcher = { ...options, replies, handlers: adminHandlersOf(services, options.statusJson) };
    this.#clients = new ClientRequests({
      service,
      replies,
      level: options.level,
      isReady: () => status.isLeading,
      others: (replyTo, head, reader) =>
        replyTo.method === method.watch
          ? this.#watches.dispatch(replyTo, reader)
          : dispatchCall(dispatcher, replyTo, head, reader),
    });
  }

  /** Handles a client's request, received directly or forwarded by a peer. */
  handle(connection: Connection<ConnectionInfo>, frame: Frame): void {
    this.#clients.handle(connection, frame);
  }

  /** Drops what a closed connection has asked for. `isInOrder` is true when the other side has closed it normally. */
  left(connection: Connection<ConnectionInfo>, isInOrder: boolean): void {
    connection.context?.endPasswordUse?.();
    this.#options.services.snapshots.left(connection, isInOrder);
    if (isInOrder) this.#options.services.standby.left(connection);
    this.#options.service.left(connection);
  }

  iterationBegins(): void {
    this.#dirty.iterationBegins();
  }

  /** Sends the replies of this iteration. Call it after the service has ended the iteration. */
  iterationEnds(): void {
    this.#watches.iterationEnds();
    this.#dirty.flush();
  }

  /** Ends the requests whose time is over. */
  tick(): void {
    this.strangers.sweep(this.#options.eachClient);
  }

  /** Sends the last replies. Call it after the service has answered its waiting requests. */
  stop(): void {
    this.#dirty.flush();
  }
}
