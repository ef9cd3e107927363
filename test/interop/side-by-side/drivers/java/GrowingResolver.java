import io.grpc.Attributes;
import io.grpc.EquivalentAddressGroup;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.Arrays;
import java.util.List;

/**
 * Resolves a scheme to the first endpoint, and after `grow` to all of them. jetcd cannot add
 * endpoints, and its balancer would place the streams at random.
 */
class GrowingResolver extends NameResolverProvider {
  private final String scheme;
  private final List<EquivalentAddressGroup> addresses;
  private volatile NameResolver.Listener listener;

  GrowingResolver(String scheme, String[] endpoints) {
    this.scheme = scheme;
    addresses = Arrays.stream(endpoints)
        .map(endpoint -> URI.create("//" + endpoint))
        .map(uri -> new EquivalentAddressGroup(new InetSocketAddress(uri.getHost(), uri.getPort())))
        .toList();
    NameResolverRegistry.getDefaultRegistry().register(this);
  }

  void grow() {
    listener.onAddresses(addresses, Attributes.EMPTY);
  }

  @Override
  public NameResolver newNameResolver(URI target, NameResolver.Args args) {
    return new NameResolver() {
      @Override
      public void start(Listener2 started) {
        listener = started;
        listener.onAddresses(addresses.subList(0, 1), Attributes.EMPTY);
      }

      @Override
      public String getServiceAuthority() {
        return "localhost";
      }

      @Override
      public void shutdown() {}
    };
  }

  @Override
  public String getDefaultScheme() {
    return scheme;
  }

  @Override
  protected boolean isAvailable() {
    return true;
  }

  @Override
  protected int priority() {
    return 0;
  }
}
