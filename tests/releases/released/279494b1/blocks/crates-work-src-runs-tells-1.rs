# fn main() -> Result<(), quorate_work::runs::Invalid> {
let effect = quorate_work::runs::start_workflow("fulfil", "ord_1", &"ord_1")?;
# Ok(()) }
