package org.reactivestreams;

/** Has the name of the interface that Reactor's Mono and Flux implement. */
public interface Publisher {}
