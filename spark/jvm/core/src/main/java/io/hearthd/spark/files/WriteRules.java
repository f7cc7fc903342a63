package io.hearthd.spark.files;

import static io.hearthd.spark.internal.Reflection.call;

import io.hearthd.spark.internal.Reflection;
import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.CreateTable;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;
import scala.Option;
import scala.Tuple2;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * The SQL extension that finds where a plan writes, and asks SharedDisks, EarlierRuns and
 * LostConfiguration before the plan runs. It changes no plan.
 *
 * <p>It knows many nodes only by their names, and calls their public methods by reflection, because
 * they belong to Hive or Delta Lake, or have other signatures in each release.
 */
public final class WriteRules extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    extensions.injectCheckRule(session -> new Check(session));
    if (LostConfiguration.affectsPaths()) {
      extensions.injectResolutionRule(session -> new CheckTypedLocation(new Check(session)));
    }
    return BoxedUnit.UNIT;
  }

  /** Sees the absolute location of a new table before Spark has given it a scheme. */
  private static final class CheckTypedLocation extends Rule<LogicalPlan> {
    private final Check check;

    CheckTypedLocation(Check check) {
      this.check = check;
    }

    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      if (plan instanceof CreateTable) {
        CreateTable create = (CreateTable) plan;
        Option<URI> own = create.tableDesc().storage().locationUri();
        if (own.isDefined() && own.get().toString().startsWith("/")) {
          check.checkOwnLocation(
              own, check.qualify(new Path(own.get())), create.query().isDefined());
        }
      }
      return plan;
    }
  }

  private static final class Check extends AbstractFunction1<LogicalPlan, BoxedUnit> {
    private static final String[] SAVE_AS_TABLE = {
      "DataFrameWriter.saveAsTable", ".SaveAsV1TableCommand."
    };
    private static final String APPEND = "append to";
    private static final String PARTIAL_OVERWRITE = "overwrite a part of";
    private static final String CREATE_IF_ABSENT = "use IF NOT EXISTS or the mode ignore for";

    /** Matches the sinks of files and of Delta Lake, and captures their path. */
    private static final Pattern PATH_SINK = Pattern.compile("(?s)(?:File|Delta)Sink\\[(.*)\\]");

    private final SparkSession session;

    Check(SparkSession session) {
      this.session = session;
    }

    @Override
    public BoxedUnit apply(LogicalPlan plan) {
      // saveAsTable looks at the old table and drops it, before it has a plan for the new one.
      if (plan instanceof SubqueryAlias && Reflection.calledBy(SAVE_AS_TABLE)) {
        requireShared(locationOf(((SubqueryAlias) plan).child()));
      }
      plan.foreach(
          node -> {
            checkFiles(node);
            if (EarlierRuns.recurs() || LostConfiguration.affectsTables()) {
              checkCatalog(node);
            }
            return BoxedUnit.UNIT;
          });
      return BoxedUnit.UNIT;
    }

    private static void requireShared(Path path) {
      if (path != null) {
        SharedDisks.require(path);
      }
    }

    private static void requireNotOnLaptop(Path path) {
      Notebooks.requireNotOnLaptop(EarlierRuns.nameOf(path));
    }

    // Writes of rows.

    private void checkFiles(LogicalPlan node) {
      if (node instanceof InsertIntoHadoopFsRelationCommand) {
        checkInsert((InsertIntoHadoopFsRelationCommand) node);
      } else if (node instanceof V2WriteCommand) {
        checkV2Write(node);
      } else if (node instanceof WriteToStream) {
        checkStream((WriteToStream) node);
      } else if (node.nodeName().equals("SaveIntoDataSourceCommand")) {
        checkSave(node);
      } else if (node.nodeName().equals("InsertIntoHiveDirCommand")) {
        if (!(Boolean) call(node, "isLocal")) {
          checkTyped((Option<?>) call(call(node, "storage"), "locationUri"));
        }
      } else if (isDeltaChange(node)) {
        ((LogicalPlan) call(node, "target"))
            .foreach(
                target -> {
                  requireNotOnLaptop(locationOf(target));
                  EarlierRuns.requireNoHistory("change rows of", locationOf(target));
                  return BoxedUnit.UNIT;
                });
      }
    }

    /** Takes an optional location as the program has typed it, which is a String or a URI. */
    private void checkTyped(Option<?> location) {
      if (location.isDefined() && LostConfiguration.affectsPaths()) {
        String typed = location.get().toString();
        LostConfiguration.checkPath(typed, qualify(new Path(typed)));
      }
    }

    private static boolean isDeltaChange(LogicalPlan node) {
      return node.getClass().getName().startsWith("org.apache.spark.sql.delta.commands.")
          && node.nodeName().matches("(MergeInto|Update|Delete)Command");
    }

    private void checkInsert(InsertIntoHadoopFsRelationCommand insert) {
      Path path = qualify(insert.outputPath());
      LostConfiguration.checkPath(optionsOf(insert).get("path"), path);
      // Only this run can have created a managed table in its own directory.
      Option<CatalogTable> table = insert.catalogTable();
      if (table.isEmpty() || !table.get().tableType().name().equals("MANAGED")) {
        boolean isPartial =
            insert.dynamicPartitionOverwrite()
                || !Reflection.listOf(insert.staticPartitions()).isEmpty();
        checkMode(path, insert.mode(), isPartial);
      }
      SharedDisks.require(path);
    }

    private static Map<String, String> optionsOf(LogicalPlan write) {
      return mapOf(call(write, "options"));
    }

    private static Map<String, String> mapOf(Object scalaMap) {
      Map<String, String> options = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
      for (Object entry : Reflection.listOf(scalaMap)) {
        options.put((String) ((Tuple2<?, ?>) entry)._1(), (String) ((Tuple2<?, ?>) entry)._2());
      }
      return options;
    }

    /** Other sources, such as those for spreadsheets, may write their file in the driver. */
    private void checkSave(LogicalPlan save) {
      Map<String, String> options = optionsOf(save);
      String source = call(save, "dataSource").getClass().getName();
      if (!source.matches(".*\\.(delta|hudi)\\..*") || options.get("path") == null) {
        return;
      }
      String overwriteMode =
          options.getOrDefault(
              "partitionOverwriteMode", setting("spark.sql.sources.partitionOverwriteMode"));
      Path path = qualify(new Path(options.get("path")));
      LostConfiguration.checkPath(options.get("path"), path);
      boolean isPartitioned = !options.getOrDefault("__partition_columns", "[]").equals("[]");
      boolean isPartial =
          options.containsKey("replaceWhere")
              || (isPartitioned && overwriteMode.equalsIgnoreCase("dynamic"));
      checkMode(path, (SaveMode) call(save, "mode"), isPartial);
      SharedDisks.require(path);
    }

    private static void checkMode(Path path, SaveMode mode, boolean isPartial) {
      if (mode == SaveMode.Append || mode == SaveMode.Overwrite) { // the others keep what exists
        requireNotOnLaptop(path);
      }
      if (mode == SaveMode.Append) {
        EarlierRuns.requireNoHistory(APPEND, path);
      } else if (mode == SaveMode.Ignore) {
        EarlierRuns.requireNoHistory("use the mode ignore for", path);
      } else if (mode == SaveMode.Overwrite && isPartial) {
        EarlierRuns.requireNoHistory(PARTIAL_OVERWRITE, path);
      } else if (mode == SaveMode.Overwrite || !new File(path.toUri().getPath()).exists()) {
        EarlierRuns.startsAfresh(path);
      }
    }

    private void checkV2Write(LogicalPlan write) {
      Path path = locationOf(call(write, "table"));
      requireNotOnLaptop(path);
      boolean isWhole =
          write.nodeName().equals("OverwriteByExpression")
              && call(write, "deleteExpr").toString().equals("true");
      if (isWhole) {
        EarlierRuns.startsAfresh(path);
      } else {
        boolean appends = write.nodeName().equals("AppendData");
        EarlierRuns.requireNoHistory(appends ? APPEND : PARTIAL_OVERWRITE, path);
      }
      requireShared(path);
    }

    private void checkStream(WriteToStream stream) {
      Table sink = stream.sink();
      Matcher match = PATH_SINK.matcher(sink.toString());
      Path output = match.matches() ? qualify(new Path(match.group(1))) : locationOf(sink);
      if (match.matches()) {
        checkTyped(Option.apply(DriverFileSystem.asTyped(match.group(1))));
      }
      boolean keepsNothing =
          sink.getClass().getName().matches(".*\\.(MemorySink|ConsoleTable\\$?|NoopTable\\$?)");
      Path checkpoint = qualify(new Path(stream.resolvedCheckpointLocation()));
      for (Path path : new Path[] {output, checkpoint}) {
        requireNotOnLaptop(path);
        Notebooks.requireOwn("continue a stream in", EarlierRuns.nameOf(path));
      }
      // Below the session's default location, a query without a name gets a random directory.
      boolean isRandom =
          !setting("spark.sql.streaming.checkpointLocation").isEmpty()
              && checkpoint.getName().matches("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}");
      if (!isRandom) {
        EarlierRuns.requireLastingCheckpoint(
            checkpoint, keepsNothing || EarlierRuns.endsWithJob(output));
      }
      requireShared(output);
    }

    // Changes to a catalog.

    private void checkCatalog(LogicalPlan node) {
      switch (node.nodeName()) {
        case "CreateDataSourceTableCommand":
        case "CreateTableCommand":
          checkCreate((CatalogTable) call(node, "table"), modeOf(node, "ignoreIfExists"), false);
          break;
        case "CreateDataSourceTableAsSelectCommand":
          checkCreate((CatalogTable) call(node, "table"), (SaveMode) call(node, "mode"), true);
          break;
        case "CreateHiveTableAsSelectCommand":
          checkCreate((CatalogTable) call(node, "tableDesc"), (SaveMode) call(node, "mode"), true);
          break;
        case "CreateTableLikeCommand":
          Option<?> location = (Option<?>) call(call(node, "fileFormat"), "locationUri");
          TableIdentifier name = (TableIdentifier) call(node, "targetTable");
          checkCreate(name, location, modeOf(node, "ifNotExists"), false);
          break;
        case "CreateTable":
        case "CreateTableAsSelect":
        case "ReplaceTable":
        case "ReplaceTableAsSelect":
          checkV2Create(node);
          break;
        case "DropTableCommand":
          EarlierRuns.startsAfresh(defaultLocation((TableIdentifier) call(node, "tableName")));
          break;
        case "DropTable":
          Object dropped = call(node, "child");
          if (dropped instanceof ResolvedIdentifier) {
            EarlierRuns.startsAfresh(defaultLocation((ResolvedIdentifier) dropped));
          }
          break;
        case "CreateNamespace":
          String directory = mapOf(call(node, "properties")).getOrDefault("location", "");
          if (directory.startsWith("/")) { // a relative one lies in the warehouse
            checkTyped(Option.apply(directory));
          }
          break;
        case "CreateDatabaseCommand":
        case "DropDatabaseCommand":
          if (node.nodeName().startsWith("Drop") || !(Boolean) call(node, "ifNotExists")) {
            String database = (String) call(node, "databaseName");
            EarlierRuns.startsAfresh(qualify(new Path(catalog().getDefaultDBPath(database))));
          }
          break;
        default:
      }
    }

    private static SaveMode modeOf(LogicalPlan create, String ifNotExists) {
      return (Boolean) call(create, ifNotExists) ? SaveMode.Ignore : SaveMode.ErrorIfExists;
    }

    private void checkCreate(CatalogTable table, SaveMode mode, boolean hasRows) {
      checkCreate(table.identifier(), table.storage().locationUri(), mode, hasRows);
    }

    private void checkCreate(TableIdentifier name, Option<?> own, SaveMode mode, boolean hasRows) {
      if (catalog().tableExists(name)) {
        return; // any rows are written by an insert, which has its own check
      }
      Path location = own.isEmpty() ? defaultLocation(name) : qualify(new Path((URI) own.get()));
      String table = "the table " + name.table();
      LostConfiguration.checkTable(table, location, session);
      checkOwnLocation(own, location, hasRows);
      if (mode == SaveMode.Append) {
        EarlierRuns.requireNoHistoryOfTable(APPEND, table, location);
      } else if (mode == SaveMode.Ignore) {
        EarlierRuns.requireNoHistoryOfTable(CREATE_IF_ABSENT, table, location);
      } else if (hasRows || own.isEmpty()) { // otherwise the table may adopt existing files
        EarlierRuns.startsAfresh(location);
      }
    }

    private void checkV2Create(LogicalPlan create) {
      Object name = call(create, "name");
      if (!(name instanceof ResolvedIdentifier)) {
        return;
      }
      Option<?> own = (Option<?>) call(call(create, "tableSpec"), "location");
      ResolvedIdentifier id = (ResolvedIdentifier) name;
      Path location = own.isEmpty() ? defaultLocation(id) : qualify(new Path((String) own.get()));
      String table = "the table " + id.identifier().name();
      LostConfiguration.checkTable(table, location, session);
      checkOwnLocation(own, location, create.nodeName().endsWith("AsSelect"));
      boolean replaces = create.nodeName().startsWith("Replace");
      if (!replaces && (Boolean) call(create, "ignoreIfExists")) {
        EarlierRuns.requireNoHistoryOfTable(CREATE_IF_ABSENT, table, location);
      } else if (!replaces && Reflection.calledBy(SAVE_AS_TABLE)) {
        // For a table that does not exist, the mode append has the same plan as the default mode.
        EarlierRuns.requireNoHistoryOfTable(
            "call saveAsTable without the mode overwrite for", table, location);
      } else if (replaces || own.isEmpty()) {
        EarlierRuns.startsAfresh(location);
      }
    }

    /** A table without rows of its own may serve only to read files that exist. */
    void checkOwnLocation(Option<?> own, Path location, boolean hasRows) {
      boolean isNew = location != null && !new File(location.toUri().getPath()).exists();
      if (hasRows || isNew) {
        checkTyped(own);
      }
    }

    // Locations. Each is qualified, or null if it is unknown.

    private Path defaultLocation(TableIdentifier table) {
      Option<String> database = table.database();
      if (database.isDefined() && !catalog().databaseExists(database.get())) {
        Path directory = new Path(catalog().getDefaultDBPath(database.get()));
        return qualify(new Path(directory, table.table().toLowerCase(Locale.ROOT)));
      }
      return qualify(new Path(catalog().defaultTablePath(table)));
    }

    /** Iceberg's catalogs keep a table at WAREHOUSE/NAMESPACE/NAME. */
    private Path defaultLocation(ResolvedIdentifier table) {
      Identifier id = table.identifier();
      String[] namespace = id.namespace();
      String catalog = table.catalog().name();
      if (catalog.equals("spark_catalog")) {
        boolean isPath = id.name().contains("/"); // as in delta.`/shared/orders`
        if (isPath || namespace.length != 1) {
          return isPath ? qualify(new Path(id.name())) : null;
        }
        return defaultLocation(new TableIdentifier(id.name(), Option.apply(namespace[0])));
      }
      String warehouse = setting("spark.sql.catalog." + catalog + ".warehouse");
      boolean isOnlyName = !setting("spark.sql.catalog." + catalog + ".uri").isEmpty();
      if (warehouse.isEmpty() || (isOnlyName && !warehouse.contains("/"))) {
        return null; // a REST catalog knows its warehouse by a name
      }
      return localPath(warehouse + "/" + String.join("/", namespace) + "/" + id.name());
    }

    private Path locationOf(Object relation) {
      if (relation instanceof DataSourceV2Relation) {
        return locationOf(((DataSourceV2Relation) relation).table());
      }
      if (relation instanceof Table) {
        return localPath(((Table) relation).properties().get("location"));
      }
      if (relation instanceof HiveTableRelation) {
        return qualify(new Path(((HiveTableRelation) relation).tableMeta().location()));
      }
      if (relation instanceof LogicalRelation) {
        Object files = ((LogicalRelation) relation).relation();
        if (files instanceof HadoopFsRelation) {
          for (Object root : Reflection.listOf(call(call(files, "location"), "rootPaths"))) {
            return qualify((Path) root);
          }
        }
      }
      return null;
    }

    /** A table's location may be something that Hadoop has no file system for. */
    private Path localPath(String location) {
      if (location == null || location.isEmpty()) {
        return null;
      }
      boolean isLocal = location.startsWith("file:") || !location.contains(":");
      return isLocal ? qualify(new Path(location)) : null;
    }

    Path qualify(Path path) {
      if (path.toUri().getScheme() != null && path.isAbsolute()) {
        return path;
      }
      try {
        return path.getFileSystem(session.sparkContext().hadoopConfiguration()).makeQualified(path);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    private SessionCatalog catalog() {
      return session.sessionState().catalog();
    }

    private String setting(String name) {
      SQLConf conf = session.sessionState().conf();
      return conf.contains(name) ? conf.getConfString(name) : "";
    }
  }
}
