"""The parts of `benches/run interfaces`."""
