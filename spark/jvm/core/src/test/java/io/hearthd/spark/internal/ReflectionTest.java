package io.hearthd.spark.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Arrays;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import scala.collection.immutable.Range;

class ReflectionTest {
  private static final class Subject {
    private final long limit;

    Subject(long limit) {
      this.limit = limit;
    }

    private long times(int factor) {
      return factor * limit;
    }
  }

  @Test
  void readsAndSetsAPrivateFinalField() {
    Subject subject = new Subject(1);
    assertEquals(1L, Reflection.get(subject, Subject.class, "limit"));
    Reflection.set(subject, Subject.class, "limit", 3L);
    assertEquals(6L, subject.times(2));
  }

  @Test
  void namesAMissingMember() {
    Subject subject = new Subject(1);
    wantErrorNamingGone(() -> Reflection.get(subject, Subject.class, "gone"));
    wantErrorNamingGone(() -> Reflection.set(subject, Subject.class, "gone", 1));
    wantErrorNamingGone(() -> Reflection.call(subject, "gone"));
    wantErrorNamingGone(() -> Reflection.requireMethods(Subject.class, "times gone"));
  }

  @Test
  void requireFieldChecksTheType() throws NoSuchFieldException {
    Reflection.requireField(Subject.class, "limit", long.class);
    assertThrows(
        NoSuchFieldException.class,
        () -> Reflection.requireField(Subject.class, "limit", int.class));
  }

  @Test
  void findsAMethodWithoutItsParameterTypes() throws NoSuchMethodException {
    assertEquals(
        Subject.class.getDeclaredMethod("times", int.class),
        Reflection.method(Subject.class, "times"));
  }

  @Test
  void sharesPropertiesInBothDirections() {
    SparkConf original = new SparkConf(false);
    SparkConf view = new SparkConf(false);
    Reflection.shareProperties(view, original);
    original.set("a", "1");
    view.set("b", "2");
    assertEquals("1", view.get("a"));
    assertEquals("2", original.get("b"));
  }

  @Test
  void listsAScalaCollectionInOrder() {
    assertEquals(Arrays.asList(1, 2, 3), Reflection.listOf(new Range(1, 4, 1)));
  }

  @Test
  void calledBySeesOnlyCallers() {
    assertTrue(Reflection.calledBy("other", "ReflectionTest.calledBySees"));
    assertFalse(Reflection.calledBy("ReflectionTest.namesAMissingMember"));
  }

  private static void wantErrorNamingGone(Executable use) {
    String message = assertThrows(IllegalStateException.class, use).getMessage();
    assertTrue(message.contains("gone"), message);
  }
}
