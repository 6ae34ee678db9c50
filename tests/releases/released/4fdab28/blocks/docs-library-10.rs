const EVENT_VERSION: u16 = 2;

fn upcast_event(version: u16, bytes: &[u8]) -> Result<Event, codec::Error> {
    match version {
        1 => codec::decode::<EventV1>("event", bytes).map(Event::from),
        found => Err(codec::Error::UnknownVersion { what: "event", found, known: Self::EVENT_VERSION }),
    }
}
