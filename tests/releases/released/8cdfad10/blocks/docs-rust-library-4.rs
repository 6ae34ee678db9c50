enum Print {
    Line(String),
}

impl ractor::Message for Print {}
