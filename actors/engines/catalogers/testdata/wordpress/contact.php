<?php
/**
 * Plugin Name: Contact Form
 * Plugin URI: https://example.org/
 * Description: A form. Version: 9 of the text.
 * Author: Somebody
 * Version: 5.9.3
 * License: GPLv2 or later
 */
define( 'X_VERSION', '5.9.3' );
