package io.smallrye.mutiny;

/** Has the name of Mutiny's interface for one lazy result. */
public interface Uni {}
