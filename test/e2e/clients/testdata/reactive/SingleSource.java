package io.reactivex.rxjava3.core;

/** Has the name of the interface that RxJava's Single implements. */
public interface SingleSource {}
