package io.hearthd.spark.internal;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import org.apache.spark.SparkConf;
import scala.collection.Iterator;

/**
 * Reaches the parts of Spark that have no API. Each method throws an IllegalStateException in a
 * release that lacks the member, so add each new use to the checks in Release.
 */
public final class Reflection {
  private Reflection() {}

  /** Reads a private field. */
  public static Object get(Object object, Class<?> owner, String name) {
    try {
      return field(owner, name).get(object);
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException(e);
    }
  }

  /** Sets a private field, even a final one. */
  public static void set(Object object, Class<?> owner, String name, Object value) {
    try {
      field(owner, name).set(object, value);
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException(e);
    }
  }

  /** Makes view read and write the properties of original, which Spark goes on using too. */
  public static void shareProperties(SparkConf view, SparkConf original) {
    set(view, SparkConf.class, "settings", get(original, SparkConf.class, "settings"));
  }

  /** Calls a method without arguments, such as one whose result type differs between releases. */
  public static Object call(Object object, String method) {
    try {
      return object.getClass().getMethod(method).invoke(object);
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException(e);
    }
  }

  /**
   * Returns the elements of a Scala collection, whose methods are in other traits in each version.
   */
  public static List<Object> listOf(Object collection) {
    List<Object> list = new ArrayList<>();
    Iterator<?> each = (Iterator<?>) call(collection, "iterator");
    while (each.hasNext()) {
      list.add(each.next());
    }
    return list;
  }

  /** Throws unless a class declares a field of a type. */
  public static void requireField(Class<?> owner, String name, Class<?> type)
      throws NoSuchFieldException {
    if (owner.getDeclaredField(name).getType() != type) {
      throw new NoSuchFieldException(name + " of type " + type.getName());
    }
  }

  /** Throws unless a class declares a method of each name. Spaces separate the names. */
  public static void requireMethods(Class<?> owner, String names) {
    for (String name : names.split(" ")) {
      method(owner, name);
    }
  }

  /** Finds a method by its name alone, because parameter types differ between releases. */
  public static Method method(Class<?> owner, String name) {
    for (Method method : owner.getDeclaredMethods()) {
      if (method.getName().equals(name)) {
        return method;
      }
    }
    throw new IllegalStateException("no method " + name);
  }

  /** Reports whether the "class.method" of a caller on this thread contains one of the texts. */
  public static boolean calledBy(String... texts) {
    for (StackTraceElement frame : new Throwable().getStackTrace()) {
      String caller = frame.getClassName() + "." + frame.getMethodName();
      for (String text : texts) {
        if (caller.contains(text)) {
          return true;
        }
      }
    }
    return false;
  }

  private static Field field(Class<?> owner, String name) throws NoSuchFieldException {
    Field field = owner.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
