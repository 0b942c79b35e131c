package main

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

func (t *twin) userRequest() {
	user, role := pick(t, "ann", "ann", "bob", "bob", "nobody"), pick(t, "r1", "r1", "r2", "r2", "r3")
	if t.chance(30) {
		user, role = "", ""
	}
	password := pick(t, "secret", "secret", "secret", "")
	caller := t.user
	if !t.chance(5) {
		t.user = "root"
	}
	switch dice := t.Intn(40); {
	case dice < 2:
		t.switchUsers()
	case dice < 5 && user != "nobody":
		t.call("Auth/UserAdd", &pb.AuthUserAddRequest{Name: user, Password: password}, &pb.AuthUserAddResponse{})
	case dice < 6:
		t.call("Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: user}, &pb.AuthUserDeleteResponse{})
	case dice < 7:
		t.call("Auth/UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: user, Password: password}, &pb.AuthUserChangePasswordResponse{})
	case dice < 9:
		t.call("Auth/UserGet", &pb.AuthUserGetRequest{Name: user}, &pb.AuthUserGetResponse{})
	case dice < 10:
		t.call("Auth/UserList", &pb.AuthUserListRequest{}, &pb.AuthUserListResponse{})
	case dice < 14:
		t.call("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: user, Role: role}, &pb.AuthUserGrantRoleResponse{})
	case dice < 15:
		t.call("Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: user, Role: role}, &pb.AuthUserRevokeRoleResponse{})
	case dice < 18:
		t.call("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: pick(t, role, role, role, "root")}, &pb.AuthRoleAddResponse{})
	case dice < 19:
		t.call("Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: pick(t, role, role, role, "root")}, &pb.AuthRoleDeleteResponse{})
	case dice < 22:
		t.call("Auth/RoleGet", &pb.AuthRoleGetRequest{Role: pick(t, role, role, role, "root")}, &pb.AuthRoleGetResponse{})
	case dice < 23:
		t.call("Auth/RoleList", &pb.AuthRoleListRequest{}, &pb.AuthRoleListResponse{})
	case dice < 29:
		key, end := t.permittedRange()
		permission := &authpb.Permission{PermType: authpb.Permission_Type(t.Intn(3)), Key: key, RangeEnd: end}
		t.call("Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: permission}, &pb.AuthRoleGrantPermissionResponse{})
	case dice < 31:
		key, end := t.permittedRange()
		t.call("Auth/RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{Role: role, Key: key, RangeEnd: end}, &pb.AuthRoleRevokePermissionResponse{})
	case dice < 32:
		t.call("Auth/AuthStatus", &pb.AuthStatusRequest{}, &pb.AuthStatusResponse{})
	default:
		// Later requests come from this user. After a refused login, that is nobody, or a user with an old token.
		caller = pick(t, "root", user, user)
		t.logIn(caller, pick(t, "secret", "secret", "secret", "wrong"))
	}
	t.user = caller
	t.changeMember()
}

// Lets root stand in for a user who may write no key, because only etcd lets such a user revoke and list empty leases.
func (t *twin) asWriter(run func()) {
	user, etcd := t.user, t.sides[0]
	t.as("root", func() {
		auth := pb.NewAuthClient(etcd.member)
		account, err := auth.UserGet(t.contextOf(etcd), &pb.AuthUserGetRequest{Name: user})
		mayWrite := func(name string) bool {
			role, _ := auth.RoleGet(t.contextOf(etcd), &pb.AuthRoleGetRequest{Role: name})
			return slices.ContainsFunc(role.GetPerm(), func(each *authpb.Permission) bool { return each.PermType != authpb.Permission_READ })
		}
		if !t.usersOn || err != nil || slices.ContainsFunc(account.Roles, mayWrite) {
			t.user = user
		}
		run()
	})
}

// Each range has a start of its own, because etcd leaves the order of permissions with one start open.
func (t *twin) permittedRange() (key, end []byte) {
	bounds := pick(t, [2]string{"a", "b"}, [2]string{"a/1", ""}, [2]string{"b", "\x00"}, [2]string{"\x00", "c"}, [2]string{"c", "a"})
	return []byte(bounds[0]), []byte(bounds[1])
}

// A member of kvraft delays a user's logins after more than this many wrong passwords in a row. etcd never does.
const freeFailures = 2

type login struct {
	member *grpc.ClientConn
	name   string
}

// Returns the wait that a throttled login names, and 0 for any other outcome.
func delayOf(err error) time.Duration {
	seconds := 0
	fmt.Sscanf(status.Convert(err).Message(), "kvraft: Too many wrong passwords for this user from this address; try again in %d s", &seconds)
	return time.Duration(seconds) * time.Second
}

func (t *twin) logIn(name, password string) {
	request := &pb.AuthenticateRequest{Name: name, Password: password}
	t.as("", func() {
		t.both("Auth/Authenticate", request, &pb.AuthenticateResponse{}, func(s *side, _, response proto.Message) error {
			send := func() error {
				return s.member.Invoke(t.contextOf(s), "/etcdserverpb.Auth/Authenticate", request, response)
			}
			attempt, err := login{s.member, name}, send()
			if delay := delayOf(err); delay > 0 && t.failures[attempt] > freeFailures {
				t.outcomes["kvraft delays a login after wrong passwords"]++
				time.Sleep(delay)
				err = send()
			}
			if err == nil {
				s.tokens[name] = response.(*pb.AuthenticateResponse).Token
				delete(t.failures, attempt)
			} else if t.usersOn {
				t.failures[attempt]++
			}
			return err
		})
	})
}

// The watches begin anew, because kvraft ends those that have no login when users are turned on.
func (t *twin) switchUsers() {
	t.user = "root"
	t.compareWatches()
	if t.usersOn {
		t.usersOn = !t.call("Auth/AuthDisable", &pb.AuthDisableRequest{}, &pb.AuthDisableResponse{})
		for _, s := range t.sides {
			clear(s.tokens)
		}
	} else if t.usersOn = t.call("Auth/AuthEnable", &pb.AuthEnableRequest{}, &pb.AuthEnableResponse{}); t.usersOn {
		t.logIn("root", "secret")
	} else if !t.call("Auth/UserAdd", &pb.AuthUserAddRequest{Name: "root", Password: "secret"}, &pb.AuthUserAddResponse{}) {
		// etcd can grant this role without having it. kvraft shows it while a user has it.
		t.call("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: "root"}, &pb.AuthRoleAddResponse{})
		t.call("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}, &pb.AuthUserGrantRoleResponse{})
	}
	t.openStreams()
}
