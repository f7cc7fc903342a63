package io.hearthd.spark.connect;

import io.hearthd.spark.Directories;
import org.apache.spark.sql.catalyst.catalog.CreateTableEvent;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogEvent;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogEventListener;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.internal.SQLConf;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * Notes in a session's properties that it has created a table which ends with the server. The
 * Python package reads the note and warns, because Spark Connect has no warnings for a query.
 *
 * <p>As a check rule, it only starts to listen, since that connects to a Hive metastore.
 */
final class CatalogWatch extends AbstractFunction1<LogicalPlan, BoxedUnit>
    implements ExternalCatalogEventListener {
  private boolean listening;

  @Override
  public BoxedUnit apply(LogicalPlan plan) {
    if (plan.nodeName().matches("(Create|Replace|SaveAs).*Table.*")) {
      listen();
    }
    return BoxedUnit.UNIT;
  }

  private synchronized void listen() {
    if (!listening) {
      ConnectServer.session().sharedState().externalCatalog().addListener(this);
      listening = true;
    }
  }

  /** Runs in the thread of the query. Catalogs such as Iceberg's send no events. */
  @Override
  public void onEvent(ExternalCatalogEvent event) {
    String kind = ConnectServer.session().conf().get("spark.sql.catalogImplementation");
    boolean forgets = kind.equals("in-memory") || Directories.own("metastore_db").exists();
    if (forgets && event instanceof CreateTableEvent created) {
      SQLConf.get().setConfString("spark.hearth.shortLivedTable", created.name());
    }
  }
}
