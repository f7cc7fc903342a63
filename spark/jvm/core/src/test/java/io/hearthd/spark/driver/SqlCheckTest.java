package io.hearthd.spark.driver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Arrays;
import java.util.Collections;
import java.util.Properties;
import org.junit.jupiter.api.Test;

class SqlCheckTest {
  private static String problem(String sql, String... options) {
    Properties system = new Properties();
    system.setProperty("spark.day", "1");
    return new SqlCheck(Arrays.asList(options), system, Collections.singletonMap("HOME", "/"))
        .problemIn(sql);
  }

  @Test
  void acceptsDefinedVariables() {
    assertNull(problem("SELECT ${a}, ${hiveconf:b}", "--hivevar", "a=", "--hiveconf", "b=x=y"));
    assertNull(problem("SELECT '${env:HOME}', ${spark.day}, ${system:spark.day}, '${other:x}'"));
    assertNull(problem("-- it's ${x}\nSET a = 1; /* ${x}; */ set hivevar:b=${a}; SELECT ${b}"));
    assertNull(problem("SET spark.sql.variable.substitute=false; SELECT '${x}'"));
    assertNull(problem("SELECT 'a;! b', \"\\\"; source x\", 1 AS\nsource FROM t WHERE\n!a"));
    assertNull(problem("SELECT ${a}", "-d", "a=${a}"));
  }

  @Test
  void splitsLikeSparkSql() {
    assertEquals(
        Arrays.asList("a ';' \"\\\";\" `;`", " b -- it's;\n", " /* /* ; */ ; */ c"),
        SqlCheck.split("a ';' \"\\\";\" `;`; b -- it's;\n;; /* /* ; */ ; */ c; -- d"));
    assertEquals(
        Arrays.asList("SET p=/a/*/*/b", "SET q=it\\'s", "c '' /**/"),
        SqlCheck.split("SET p=/a/*/*/b;SET q=it\\'s;c '' /**/"));
    assertEquals(Arrays.asList("a", "b 'c;d;"), SqlCheck.split("a;b 'c;d;"));
    assertEquals(Arrays.asList("a", "/* b;"), SqlCheck.split("a;/* b;"));
  }

  @Test
  void namesAnUndefinedVariable() {
    assertEquals(
        "uses ${a}, which is not defined: add --hivevar a=VALUE",
        problem("SELECT '--${a}'; SET a=1"));
    assertEquals(
        "uses ${env:DAY}, which is not defined: add --env DAY=VALUE",
        problem("SELECT ${a}", "--hivevar", "a=${env:DAY}"));
    assertTrue(problem("SET hiveconf:a=1; SELECT ${hiveconf:a}").startsWith("uses ${hiveconf:a}"));
    assertTrue(problem("SELECT /*+ REPARTITION(${n}) */ 1").startsWith("uses ${n}"));
  }

  @Test
  void refusesAStringFromWhichALineWouldBeDropped() {
    assertTrue(problem("SELECT 1;\nSELECT 'a\n-- b\nc'").startsWith("has a string whose line 3 "));
    assertTrue(problem("SELECT \"a\n  --\"").startsWith("has a string whose line 2 "));
    assertNull(problem("SELECT 'a\nb -- b', 'c\\n-- d'\n-- it's\n, 'e'"));
    assertNull(problem("/* a /* b */ it's */\n-- c\nSELECT 'd'"));
  }

  @Test
  void refusesACommentOrATemplateThatWouldBecomeAValue() {
    assertTrue(
        problem("SET day=1 -- today\n;").startsWith("has a comment in the value of SET day"));
    assertTrue(problem("SET day=1 /* today */;").startsWith("has a comment"));
    assertNull(problem("  -- a=b\nSET a=1\n-- c\n; -- d\nSET p=/a/*/b*/c; SELECT a=1 -- e\n;"));
    assertTrue(problem("SELECT '{{ ds }}'").startsWith("has Airflow's {{ ds }},"));
    assertTrue(problem("SELECT {{params.n}}").startsWith("has Airflow's"));
    assertNull(problem("SELECT '{{name}}', '{{1,2},{3}}' -- {{ ds }}"));
  }

  @Test
  void refusesCommandsWhoseFailureIsIgnored() {
    assertTrue(problem("SELECT 1;\n-- next\nSOURCE b.sql;").startsWith("uses source"));
    assertTrue(problem("!false").startsWith("runs a shell command"));
  }
}
