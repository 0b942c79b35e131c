import { ServiceError } from "../../api/service-error.ts";
import { DecodeError } from "../../lib/codec.ts";
import { isStale } from "../../rpc/request.ts";
import type { AsyncCaller } from "../../service/attempts.ts";
import { requestedBackupOf } from "../../service/backup-requests.ts";
import { figuresOf } from "../../service/figures.ts";
import type { MemberServices } from "../../service/services.ts";
import { clusterLogin } from "../../wire/users/login.ts";
import type { UserChange } from "../../wire/users/user-change.ts";
import { type AdminHandlers, waitingCallBytes } from "./dispatch.ts";

/** Connects each administrative call (api/calls) to its service. */
export function adminHandlersOf(services: MemberServices, statusJson: () => string): AdminHandlers {
  const { status, members, snapshots, logins, passwordUses, standby } = services;
  /** Proposes the changes together, so that members usually apply them without a request in between. */
  const changeAsServer = async (
    { source, timeoutMs, isGone }: AsyncCaller,
    changes: readonly UserChange[],
  ): Promise<undefined> => {
    const server = { source, timeoutMs, isGone, login: clusterLogin };
    try {
      await Promise.all(changes.map((change) => services.db.changeUsers(server, change)));
    } catch (error) {
      // ErrUsers is the result of a command, and the reply to an administrative call cannot carry it.
      if (!(error instanceof ServiceError) || error.status !== "ErrUsers") throw error;
      throw new ServiceError("ErrPermission", `Permission denied: ${error.message}`);
    }
  };
  return {
    isLeader: (_, caller) => caller.answered({ isLeader: status.isLeading, leader: status.leaderAddress }),
    status(wantsLoad, caller) {
      const load = wantsLoad && caller.login === clusterLogin && services.activity.ownLoad();
      caller.answered(load ? JSON.stringify({ load }) : statusJson());
    },
    formCluster: (_, caller) => caller.answered(statusJson()),
    scrub(_, caller) {
      services.scrub.begin("asked");
      caller.answered(statusJson());
    },
    requestBackup: (isNew, caller) => caller.answerLater(requestedBackupOf(services, caller, isNew)),
    memberStatuses: (_, caller) => caller.answerLater(status.askMembers(statusJson)),
    clusterStatus: (_, caller) => caller.answerLater(status.askMembers(statusJson)),
    revisionBefore(ageMs, caller) {
      const [revision, oldestRevision] = [status.revisionBefore(ageMs), status.compactRevision];
      if (revision !== undefined) return caller.answered(revision);
      const text = `The history is not that long; its oldest revision is ${oldestRevision}`;
      caller.refused("ErrCompacted", text, { oldestRevision });
    },
    activity: (_, caller) => caller.answerLater(services.activity.json()),
    figures: (_, caller) => caller.answerLater(figuresOf(services).then(JSON.stringify)),
    usage: (request, caller) => caller.answerLater(services.usage.page(caller, request)),
    finalizeUpgrade: (level, caller) =>
      caller.answerLater(services.upgrades.finalize(level, caller.remainingMs)),
    closeAttempts({ term, attempt }, caller) {
      const { peer, bootId } = caller.source.context!;
      if (peer === undefined) throw new DecodeError("only a member has attempts to close");
      caller.answered(services.closedAttempts.close(bootId, term, attempt));
    },

    members: (_, caller) => caller.answered(JSON.stringify(members.list())),
    changeMembers: (change, caller) => members.change(caller, change),
    transferLeader: (to, caller) => members.transferLeadership(caller, to),
    join: (join, caller) => members.join(caller, join),
    approval: (asker, caller) => members.approve(caller, asker, asker.rejoin!),

    openSnapshot: (isFresh, caller) => snapshots.open(caller, isFresh, caller.remainingMs),
    readSnapshot: ({ token, number, scale }, caller) => snapshots.read(caller, token, number, scale),

    login: loginHandlerOf(services),
    hashPassword: (password, caller) =>
      logins.hash(caller, password, (hash) =>
        typeof hash === "string" ? caller.answered(hash) : caller.failed(hash),
      ),
    changeOwnPassword: (request, caller) =>
      caller.answerLater(
        logins.ownPasswordChange(caller, request).then((change) => changeAsServer(caller, [change])),
      ),
    revokeTokens: (_, caller) =>
      caller.answerLater(logins.tokenRevocation(caller).then((changes) => changeAsServer(caller, changes))),
    passwordUses(request, caller) {
      if (request.type === "cluster") caller.answerLater(services.askForOlderPassword(request.user));
      else
        caller.answered([
          { name: "", address: "", ...passwordUses.report(request.principal, request.generation) },
        ]);
    },
    users: (_, caller) =>
      logins.view(caller, (caller.options & isStale) !== 0, (view) =>
        "status" in view ? caller.failed(view) : caller.answered(JSON.stringify(view)),
      ),

    standby: (request, caller) => caller.answerLater(standby.ask(request)),
    feed: (request, caller) => caller.answerLater(standby.feed(request, caller.source, caller.level)),
  };
}

function loginHandlerOf({ logins, passwordUses }: MemberServices): AdminHandlers["login"] {
  return (credential, caller) => {
    const { remote, context, memory, key } = caller.source;
    const reservation = memory.reserve(waitingCallBytes);
    logins.login(
      credential,
      { remote, certificateName: context!.certificateName, holdsKey: key !== undefined },
      (verdict) => {
        reservation.release();
        if ("status" in verdict) return caller.failed(verdict);
        context!.login = verdict.login;
        context!.endPasswordUse?.();
        context!.endPasswordUse = caller.isGone ? undefined : passwordUses.hold(verdict.login, remote);
        caller.answered(verdict);
      },
    );
  };
}
