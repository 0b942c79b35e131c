import io.etcd.jetcd.*;
import java.io.File;
import java.time.Duration;

class Connect {
  static Client connect() throws Exception {
    var env = System.getenv();
    return Client.builder()
        .endpoints(env.get("ETCDCTL_ENDPOINTS").split(","))
        .sslContext(tls -> tls.trustManager(new File(env.get("ETCDCTL_CACERT"))))
        .authority("localhost") // jetcd checks one name for all members, and each certificate has this one.
        .user(ByteSequence.from(env.get("ETCDCTL_USER").getBytes()))
        .password(ByteSequence.from(env.get("ETCDCTL_PASSWORD").getBytes()))
        .loadBalancerPolicy("round_robin")
        .keepaliveTime(Duration.ofSeconds(10)).keepaliveTimeout(Duration.ofSeconds(5))
        .build();
  }
}
