package io.hearthd.spark.allocation;

import java.util.function.Consumer;
import scala.runtime.AbstractPartialFunction;
import scala.runtime.BoxedUnit;

/** The result of RpcEndpoint.receive, for an endpoint that accepts messages of one type. */
final class Receiver<T> extends AbstractPartialFunction<Object, BoxedUnit> {
  private final Class<T> type;
  private final Consumer<T> handler;

  Receiver(Class<T> type, Consumer<T> handler) {
    this.type = type;
    this.handler = handler;
  }

  @Override
  public boolean isDefinedAt(Object message) {
    return type.isInstance(message);
  }

  @Override
  public BoxedUnit apply(Object message) {
    handler.accept(type.cast(message));
    return BoxedUnit.UNIT;
  }
}
