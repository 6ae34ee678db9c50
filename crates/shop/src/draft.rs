//! The shop builds its decisions with [`quorate_entity::Draft`].
