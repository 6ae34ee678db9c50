use quorate_telemetry::Limited;
static REFUSED: Limited = Limited::new();
if let Some(left_out) = REFUSED.admit() {
    tracing::warn!(left_out, "refused a packet");
}
