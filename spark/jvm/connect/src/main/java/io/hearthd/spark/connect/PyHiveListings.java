package io.hearthd.spark.connect;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.apache.hive.service.rpc.thrift.TCloseOperationReq;
import org.apache.hive.service.rpc.thrift.TColumnDesc;
import org.apache.hive.service.rpc.thrift.TExecuteStatementReq;
import org.apache.hive.service.rpc.thrift.TExecuteStatementResp;
import org.apache.hive.service.rpc.thrift.TFetchResultsReq;
import org.apache.hive.service.rpc.thrift.TFetchResultsResp;
import org.apache.hive.service.rpc.thrift.TGetResultSetMetadataReq;
import org.apache.hive.service.rpc.thrift.TGetResultSetMetadataResp;
import org.apache.hive.service.rpc.thrift.THandleIdentifier;
import org.apache.hive.service.rpc.thrift.TOperationHandle;
import org.apache.hive.service.rpc.thrift.TRowSet;

/**
 * Gives PyHive, and so Superset, a list of tables or views in HiveServer2's form, which is one
 * column of names. PyHive reads the first column, in which Spark has the schema's name.
 */
final class PyHiveListings {
  private static final String USER_AGENT = "Python/THttpClient";

  /** Exactly what PyHive and Superset send. */
  private static final Pattern STATEMENT = Pattern.compile("SHOW (TABLES|VIEWS)( IN `[^`]+`)?");

  private static final int NAME_COLUMN = 1;

  private final Set<THandleIdentifier> listings = ConcurrentHashMap.newKeySet();

  /** Returns response, which it changes if it belongs to such a list. */
  Object adapt(Object request, Object response, String userAgent) {
    if (request instanceof TExecuteStatementReq statement) {
      TOperationHandle operation = ((TExecuteStatementResp) response).getOperationHandle();
      if (operation != null
          && userAgent.startsWith(USER_AGENT)
          && STATEMENT.matcher(statement.getStatement()).matches()) {
        listings.add(operation.getOperationId());
      }
    } else if (request instanceof TGetResultSetMetadataReq metadata) {
      TGetResultSetMetadataResp result = (TGetResultSetMetadataResp) response;
      if (isListing(metadata.getOperationHandle()) && result.isSetSchema()) {
        TColumnDesc names = result.getSchema().getColumns().get(NAME_COLUMN).deepCopy();
        names.setPosition(0);
        result.setSchema(result.getSchema().deepCopy()); // Spark keeps the original
        result.getSchema().setColumns(List.of(names));
      }
    } else if (request instanceof TFetchResultsReq fetch && fetch.getFetchType() == 0) {
      TRowSet rows = ((TFetchResultsResp) response).getResults();
      if (isListing(fetch.getOperationHandle()) && rows != null && rows.isSetColumns()) {
        rows.setColumns(List.of(rows.getColumns().get(NAME_COLUMN)));
      }
    } else if (request instanceof TCloseOperationReq close) {
      listings.remove(close.getOperationHandle().getOperationId());
    }
    return response;
  }

  private boolean isListing(TOperationHandle operation) {
    return listings.contains(operation.getOperationId());
  }
}
